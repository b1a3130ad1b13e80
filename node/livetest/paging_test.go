package livetest_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/node/livetest"
)

type listPage struct {
	Topics, Subscriptions, Snapshots []struct{ Topic, Name string }
	NextPageToken                    *string
}

func (p listPage) names() (out string) {
	for _, item := range append(append(p.Topics, p.Subscriptions...), p.Snapshots...) {
		out += strings.TrimPrefix(item.Topic+"/"+item.Name, "/") + " "
	}
	return out
}

func TestListsArePaged(t *testing.T) {
	base := "http://" + livetest.Start(t, 1).Addresses()[0] + "/v1/"
	send := func(method, path, body string, status int) (p listPage) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), method, base+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = res.Body.Close() }()
		if err := json.NewDecoder(res.Body).Decode(&p); err != nil || res.StatusCode != status {
			t.Fatalf("%s %s: status %d, want %d; %v", method, path, res.StatusCode, status, err)
		}
		return p
	}
	for _, name := range []string{"b", "a-1", "a"} {
		send("POST", "topics", `{"name":"`+name+`","replicas":1}`, 200)
		send("POST", "subscriptions", `{"topic":"`+name+`","name":"y"}`, 200)
		send("POST", "subscriptions", `{"topic":"`+name+`","name":"x"}`, 200)
		send("POST", "subscriptions/b/x/snapshots", `{"name":"`+name+`"}`, 200)
	}
	for path, want := range map[string]string{
		"topics?":                                 "a a-1 b ",
		"topics?page_size=3":                      "a a-1 b ",
		"topics?pageSize=2":                       "a a-1 | b ",
		"subscriptions?page_size=3":               "a/x a/y a-1/x | a-1/y b/x b/y ",
		"subscriptions?topic=b&page_size=1":       "b/x | b/y ",
		"subscriptions/b/x/snapshots?page_size=2": "a a-1 | b ",
	} {
		p := send("GET", path, "", 200)
		got := p.names()
		for p.NextPageToken != nil && len(got) <= len(want) {
			p = send("GET", path+"&page_token="+*p.NextPageToken, "", 200)
			got += "| " + p.names()
		}
		if got != want {
			t.Fatalf("%s: got %q, want %q", path, got, want)
		}
	}
	token := *send("GET", "topics?page_size=1", "", 200).NextPageToken
	send("DELETE", "topics/a?force=true", "", 200)
	if got := send("GET", "topics?page_token="+token, "", 200).names(); got != "a-1 b " {
		t.Errorf("after deleting the last item of a page, the rest is %q", got)
	}
	for _, bad := range []string{"subscriptions?page_token=" + token, "topics?page_token=!", "topics?page_size=-1"} {
		send("GET", bad, "", 400)
	}
}
