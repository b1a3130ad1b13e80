package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/tapedeck/tapedeck/internal/testkit/ports"
)

// This file turns a container into a local command.

const apiPort = "7070"

// podAddress matches the value of an argument that is :PORT or POD.SERVICE.NAMESPACE.svc:PORT.
var podAddress = regexp.MustCompile(`=(?:([\w-]+)\.[\w-]+\.[\w-]+\.svc)?:(\d+)$`)

func addressKey(namespace, pod, port string) string { return namespace + "/" + pod + ":" + port }

func (k *kubelet) start(ctx context.Context, p *pod) (*process, error) {
	if err := os.MkdirAll(k.file(p, ""), 0o700); err != nil {
		return nil, err
	}
	spec := p.Spec.Containers[0]
	env, references := environment(p)
	var mounts []string
	for _, mount := range spec.VolumeMounts {
		dir, err := k.volume(ctx, p, mount.Name)
		if err != nil {
			return nil, err
		}
		mounts = append(mounts, mount.MountPath+"/", dir+"/")
	}
	var args []string
	for _, arg := range spec.Args {
		arg = strings.NewReplacer(references...).Replace(arg)
		arg, err := k.withLoopbackAddress(p, strings.NewReplacer(mounts...).Replace(arg))
		if err != nil {
			return nil, err
		}
		args = append(args, arg)
	}
	address := k.addresses[addressKey(p.Metadata.Namespace, p.Metadata.Name, apiPort)]
	if err := os.WriteFile(k.file(p, "address"), []byte(address), 0o600); err != nil {
		return nil, err
	}
	return startProcess(k.file(p, "log"), env, k.programs[spec.Image], args...)
}

// environment returns the container's variables, and pairs of $(NAME) and its value.
func environment(p *pod) (env, references []string) {
	fields := map[string]string{"metadata.name": p.Metadata.Name, "metadata.namespace": p.Metadata.Namespace}
	for name, value := range p.Metadata.Labels {
		fields["metadata.labels['"+name+"']"] = value
	}
	for _, v := range p.Spec.Containers[0].Env {
		value := strings.NewReplacer(references...).Replace(v.Value) + fields[v.ValueFrom.FieldRef.FieldPath]
		env = append(env, v.Name+"="+value)
		references = append(references, "$("+v.Name+")", value)
	}
	return env, references
}

func (k *kubelet) withLoopbackAddress(p *pod, arg string) (string, error) {
	match := podAddress.FindStringSubmatch(arg)
	if match == nil {
		return arg, nil
	}
	name, port := match[1], match[2]
	if name == "" {
		name = p.Metadata.Name
	}
	key := addressKey(p.Metadata.Namespace, name, port)
	if k.addresses[key] == "" {
		reserved, err := ports.Reserve(1)
		if err != nil {
			return "", err
		}
		k.addresses[key] = reserved[0]
	}
	return strings.TrimSuffix(arg, match[0]) + "=" + k.addresses[key], nil
}

// volume returns a directory with the files of a Secret or a volume claim. A new claim is empty.
func (k *kubelet) volume(ctx context.Context, p *pod, name string) (string, error) {
	var path string
	for _, v := range p.Spec.Volumes {
		switch {
		case v.Name != name:
		case v.Secret != nil:
			path = p.pathOf("secrets", v.Secret.SecretName)
		case v.PersistentVolumeClaim != nil:
			path = p.pathOf("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName)
		}
	}
	if path == "" {
		return "", errors.New("volume " + name + " is neither a Secret nor a volume claim")
	}
	var source struct {
		Metadata metadata
		Data     map[string][]byte
	}
	if err := k.api.call(ctx, http.MethodGet, path, nil, &source); err != nil {
		return "", err
	}
	dir := k.file(p, name+"-"+source.Metadata.UID)
	err := os.MkdirAll(dir, 0o700)
	for file, data := range source.Data {
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, file), data, 0o600))
	}
	return dir, err
}
