package checker

import (
	"strings"
	"testing"
)

func TestAWrongTypeNamesTheFieldAndItsForm(t *testing.T) {
	for text, want := range map[string]string{
		`{"call":"5"}`:                     `field "call" must be an integer, not a string`,
		`{"client":-1}`:                    `field "client" must be an integer from 0 to 4294967295, not -1`,
		`{"publish":{"topic":7}}`:          `field "publish.topic" must be a string, not a number`,
		`{"publish":{"messages":{"a":1}}}`: `field "publish.messages" must be an array, not an object`,
		`{"drained":"yes"}`:                `field "drained" must be true or false, not a string`,
		`[]`:                               `the line must be an object, not an array`,
	} {
		_, _, err := Read(strings.NewReader("\n" + text))
		if want = "history line 2: " + want; err == nil || err.Error() != want {
			t.Errorf("%s: got %v; want %s", text, err, want)
		}
	}
}
