package appreplay

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestPlanSurvivesItsText(t *testing.T) {
	want := Plan{Path: "f", Test: "TestA/b", Seed: 7, Faults: []Fault{
		{Kind: "node partition", At: 1500 * time.Millisecond, For: time.Minute, Target: "n1->peers"},
		{Kind: "crash after delivery", Call: 1, For: time.Second, After: 1500 * time.Microsecond},
	}}
	text := "# a comment\r\n\n" + strings.ReplaceAll(want.String(), "\n", "\r\n")
	if got, err := parsePlan("f", text); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v from:\n%s", got, err, text)
	}
}

func TestInvalidPlans(t *testing.T) {
	for text, want := range map[string]string{
		"test T":                          "seed NUMBER is missing",
		"seed x":                          "f:1: ",
		"seed 1\nseed 2":                  `f:2: unexpected "seed"`,
		"fault node crash":                "kind in quotes",
		`fault "k" at=1s`:                 "no duration",
		`fault "k" for=-1s`:               "expected a duration",
		`fault "k" for=1s call=0`:         "a number from 1",
		`fault "k" for=1s node=n1 at=now`: `unknown field "node"`,
	} {
		if _, err := parsePlan("f", text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
