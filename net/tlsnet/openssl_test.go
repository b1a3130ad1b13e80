//go:build integration

package tlsnet_test

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/net/tlsnet"
)

const moreCertificates = `
issue() {
	openssl req -newkey ed25519 -nodes -subj /CN=$1 -keyout $1.key -out $1.csr
	printf "$3" > $1.ext
	openssl x509 -req -in $1.csr -CA $2.crt -CAkey $2.key -CAcreateserial -days $4 -extfile $1.ext -out $1.crt
	cat $2.crt >> $1.crt
}
both='extendedKeyUsage=serverAuth,clientAuth\n'
issue intermediate ca 'basicConstraints=CA:true' 2
issue n2 intermediate $both'subjectAltName=URI:tapedeck://node/n2' 30
issue alice intermediate 'extendedKeyUsage=clientAuth\nsubjectAltName=URI:spiffe://example/alice' 30
issue client-with-uri ca 'extendedKeyUsage=clientAuth\nsubjectAltName=URI:tapedeck://node/n2' 30
issue no-usage ca 'subjectAltName=URI:tapedeck://node/n2' 30
issue two-nodes ca $both'subjectAltName=URI:tapedeck://node/n2,URI:tapedeck://node/n3' 30
issue signed-by-client alice $both'subjectAltName=URI:tapedeck://node/n2' 30
`

func TestIntegrationOpenSSLCertificates(t *testing.T) {
	documented := regexp.MustCompile("openssl req -x509[^`]+").FindString(read("../../docs/operations/tls.md"))
	t.Chdir(t.TempDir())
	if out, err := exec.Command("sh", "-ec", documented+moreCertificates).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	files := func(name string) tlsnet.Files {
		return tlsnet.Files{CA: "ca.crt", Cert: name + ".crt", Key: name + ".key"}
	}
	write("ca.crt", "\ufeff"+strings.ReplaceAll(read("ca.crt"), "\n", "\r\n"))
	n1 := must(tlsnet.Load(tlsnet.Config{Files: files("n1")}, "n1", quiet))
	n2 := must(tlsnet.Load(tlsnet.Config{Files: files("n2")}, "n2", quiet))
	if k, err := connect(t, n2, n1.DialPeer(tcp, "n2", tlsnet.HTTP1)); err != nil || k.caller.Node != "n1" {
		t.Errorf("n1 to n2: %+v, %v", k.caller, err)
	}
	if s := n2.Stats(); !s.CAExpiry.Before(s.Expiry) {
		t.Errorf("the intermediate's expiry is not reported: %+v", s)
	}
	for name, want := range map[string]tlsnet.Identity{
		"n2": {Encrypted: true, Node: "n2"}, "alice": {Encrypted: true, Principal: "alice"},
		"client-with-uri": {}, "no-usage": {}, "two-nodes": {}, "signed-by-client": {},
	} {
		k, err := connect(t, n1, must(tlsnet.DialClient(tcp, nil, files(name))))
		if k.caller != want || (err == nil) != want.Encrypted {
			t.Errorf("%s: %+v, %v", name, k.caller, err)
		}
	}
}
