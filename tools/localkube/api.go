package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"
)

type object = map[string]any

// apiClient calls the API server's core group.
type apiClient struct{ address, token string }

// loopbackClient checks no certificates, like the kubelet's probes.
var loopbackClient = &http.Client{
	Timeout:   10 * time.Second,
	Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}},
}

// call sends a body and decodes a response, unless they are nil. PATCH takes a JSON merge patch.
func (a apiClient) call(ctx context.Context, method, path string, body, response any) error {
	var encoded bytes.Buffer
	if body != nil {
		if err := json.NewEncoder(&encoded).Encode(body); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, "https://"+a.address+"/api/v1/"+path, &encoded)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+a.token)
	req.Header.Set("Content-Type", "application/json")
	if method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := loopbackClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	data, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s", method, path, data)
	case response == nil:
		return nil
	}
	return json.Unmarshal(data, response)
}

type metadata struct {
	Name, Namespace, UID       string
	Labels                     map[string]string
	DeletionGracePeriodSeconds *int // set while the object is being deleted
}

// pod has the fields that the stand-in acts on.
type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName   string
		Containers []containerSpec
		Volumes    []struct {
			Name                  string
			Secret                *struct{ SecretName string }
			PersistentVolumeClaim *struct{ ClaimName string }
		}
	}
}

type containerSpec struct {
	Name, Image, TerminationMessagePolicy string

	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	VolumeMounts   []struct{ Name, MountPath string }
	ReadinessProbe struct{ HTTPGet struct{ Path, Scheme string } }
}

// pathOf returns the path of an object in the pod's namespace.
func (p *pod) pathOf(resource, name string) string {
	return "namespaces/" + p.Metadata.Namespace + "/" + resource + "/" + name
}

func (p *pod) path() string { return p.pathOf("pods", p.Metadata.Name) }
