package model

import "testing"

func TestInvalidIsASentence(t *testing.T) {
	for problem, want := range map[string]string{
		"is empty": "f is empty", "must be set": "f must be set", "7 exceeds 5": "f 7 exceeds 5",
		`"a b" is no name`: `f "a b" is no name`, "the query conflicts": "f: the query conflicts",
		"island 3 is missing": "f: island 3 is missing",
	} {
		if err := Invalid("f", "%s", problem); err.Message != want || err.Field != "f" {
			t.Errorf("got %q for field %q; want %q", err.Message, err.Field, want)
		}
	}
}
