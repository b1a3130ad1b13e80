package s3store

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"

	"github.com/tapedeck/tapedeck/disk/objectstore"
	"github.com/tapedeck/tapedeck/internal/testkit/s3test"
)

func writeFile(t *testing.T, path, text string) string {
	t.Helper()
	expect(t, os.WriteFile(path, []byte(text), 0o700), nil, "")
	return path
}

// useProfile returns the config file. A mock on loopback provides the instance role.
func useProfile(t *testing.T, text string) string {
	s3test.Configure(t.Setenv)
	t.Setenv("AWS_EC2_METADATA_SERVICE_ENDPOINT", serve(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/role") {
			_, _ = io.WriteString(w, `{"Code":"Success","AccessKeyId":"instance","SecretAccessKey":"x"}`)
			return
		}
		_, _ = io.WriteString(w, "role")
	}))
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_EC2_METADATA_DISABLED"} {
		t.Setenv(name, "")
	}
	t.Setenv("HOME", t.TempDir())
	file := writeFile(t, filepath.Join(t.TempDir(), "config"), text)
	t.Setenv("AWS_CONFIG_FILE", file)
	return file
}

func expectKey(t *testing.T, c *chain, want string) {
	t.Helper()
	if v, err := c.Retrieve(); v.AccessKeyID != want || strings.Contains(fmt.Sprint(err), "hunter2") {
		t.Errorf("got %q, %v; want %q", v.AccessKeyID, err, want)
	}
}

func TestABrokenProfileSelectsNoOtherIdentity(t *testing.T) {
	for line, permanent := range map[string]bool{
		"aws_secret_access_key hunter2": true, "aws_secret_access_key = hunter2": true, "aws_access_key_id =": true,
		"role_arn = arn:aws:iam::1:role/r": true, "sso_session = s": true, "credential_process = echo hunter2": true,
		"credential_process = /missing hunter2": true, "credential_process = echo 'hunter2": true,
		"credential_process = yes hunter2": true, "credential_process = false hunter2": false,
	} {
		useProfile(t, "[default]\n"+line)
		v, err := new(chain).Retrieve()
		if err == nil || errors.Is(err, objectstore.ErrConfig) != permanent || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %q, %v", line, v.AccessKeyID, err)
		}
	}
	useProfile(t, "[default]\nregion = eu-west-1\ns3 =\n  max_queue_size = 1\n[profile other]\nrole_arn = r")
	expectKey(t, new(chain), "instance")
	t.Setenv("AWS_ACCESS_KEY_ID", "without-secret")
	expectKey(t, new(chain), "")
}

func TestProfileKeysRotate(t *testing.T) {
	const profile = "[default]\naws_secret_access_key = hunter2\naws_access_key_id = "
	file, c := useProfile(t, profile+"first"), new(chain)
	expectKey(t, c, "first")
	if writeFile(t, file, profile+"second"); !c.IsExpired() {
		t.Error("the new key would not be read")
	}
	expectKey(t, c, "second")
	writeFile(t, file, "") // in the middle of the next rotation
	expectKey(t, c, "")
}

func TestCredentialProcess(t *testing.T) {
	const script = "#!/bin/sh\n" + `echo "{\"Version\":1,\"AccessKeyId\":\"$#:$1\",\"SecretAccessKey\":\"x\"}"`
	dir := t.TempDir()
	plain, spaced := writeFile(t, dir+"/plain", script), writeFile(t, dir+"/with space", script)
	for command, want := range map[string]string{
		plain: "0:", `"` + spaced + `"`: "0:", `"` + spaced + `" "a b"`: "1:a b", plain + ` 'a;b #c' ""`: "2:a;b #c",
		plain + ` a\ b`: "1:a b", plain + " a#b # comment": "1:a#b", plain + " $HOME ; comment": "1:$HOME",
	} {
		useProfile(t, "[default]\ncredential_process = "+command)
		c := new(chain)
		if expectKey(t, c, want); c.IsExpired() {
			t.Errorf("%s would run for every request", command)
		}
	}
}

func TestAHangingCredentialProcessIsKilled(t *testing.T) {
	script := writeFile(t, t.TempDir()+"/hang", "#!/bin/sh\nsleep 20\n"+`echo '{"AccessKeyId":"a","SecretAccessKey":"x"}'`)
	useProfile(t, "[default]\ncredential_process = "+script+" x")
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := new(chain).RetrieveWithCredContext(&credentials.CredContext{Context: ctx})
	if err == nil || !strings.Contains(err.Error(), "timed out") || errors.Is(err, objectstore.ErrConfig) {
		t.Errorf("got %v", err)
	}
}
