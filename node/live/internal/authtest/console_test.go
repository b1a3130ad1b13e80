package authtest

import (
	"net/http"
	"testing"
)

func TestBrowserAtTheRootGetsTheConsole(t *testing.T) {
	c := start(t, 1)
	anonymous, admin := c.caller(0, "", ""), c.caller(0, adminToken, "")
	const page = "text/html,application/xhtml+xml,*/*;q=0.8"
	for _, x := range []struct {
		caller       caller
		path, accept string
		status       int
		location     string
	}{
		{anonymous, "/", page, http.StatusFound, "/console/"},
		{anonymous, "/", "*/*", http.StatusUnauthorized, ""},
		{anonymous, "/other", page, http.StatusUnauthorized, ""},
		{admin, "/", "*/*", http.StatusNotFound, ""},
	} {
		req := must(http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+admin.address+x.path, nil))
		req.Header.Set("Accept", x.accept)
		res, err := x.caller.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		_ = res.Body.Close()
		if location := res.Header.Get("Location"); res.StatusCode != x.status || location != x.location {
			t.Errorf("%s accepting %s: status %d, location %q", x.path, x.accept, res.StatusCode, location)
		}
	}
}
