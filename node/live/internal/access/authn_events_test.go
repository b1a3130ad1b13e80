package access

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/tapedeck/tapedeck/core/model"
)

func TestALogoutTokenIsNoLogin(t *testing.T) {
	f := newFixture(t, oidcConfig{})
	logout := claims{"http://schemas.openid.net/event/backchannel-logout": claims{}}
	f.expect(model.Unauthenticated, claims{"events": logout})
	f.expect(accepted, claims{"events": []string{"a claim of the user's own"}})

	payload, _ := json.Marshal(claims{"iss": f.URL, "aud": "tapedeck", "sub": "ann", "exp": int64(1) << 32})
	for tokenType, isLogin := range map[jose.ContentType]bool{
		"JWT": true, "at+jwt": true, "logout+jwt": false, "application/Logout+JWT": false, "secevent+jwt": false,
	} {
		options := (&jose.SignerOptions{}).WithType(tokenType).WithHeader("kid", "k")
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: f.key}, options)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := signer.Sign(payload)
		if err != nil {
			t.Fatal(err)
		}
		token, _ := signed.CompactSerialize()
		_, refusal := f.verify(token)
		if (refusal == nil) != isLogin || (refusal != nil && !strings.Contains(refusal.Message, "logout")) {
			t.Errorf("%s: got %v", tokenType, refusal)
		}
	}
}
