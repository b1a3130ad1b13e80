package call

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// fieldsWithoutRow lists the fields of S that an update does not change.
func fieldsWithoutRow[S any](table SettingsTable[S]) (names []string) {
	for field := range reflect.TypeFor[S]().Fields() {
		var stored, asked S
		switch v := reflect.ValueOf(&asked).Elem().FieldByIndex(field.Index); {
		case v.CanInt():
			v.SetInt(1)
		case v.CanUint():
			v.SetUint(1)
		case v.Kind() == reflect.String:
			v.SetString("x")
		case v.Kind() == reflect.Bool:
			v.SetBool(true)
		}
		updated := table.Update(stored, asked)
		if !reflect.DeepEqual(updated, asked) || len(table.Differences(stored, updated)) != 1 {
			names = append(names, field.Name)
		}
	}
	return names
}

func TestEverySettingHasOneRow(t *testing.T) {
	if missing := fieldsWithoutRow(TopicSettings); missing != nil {
		t.Errorf("topic settings without a row: %v", missing)
	}
	if missing := fieldsWithoutRow(SubscriptionSettings); !slices.Equal(missing, []string{"Mode", "KeyOrdered", "Push"}) {
		t.Errorf("subscription settings without a row: %v", missing)
	}
}

type example struct{ released, added uint32 }

var exampleTable = SettingsTable[example]{[]settingsRow[example]{
	setting[example, uint32]{name: "released", byDefault: 3, field: func(s *example) *uint32 { return &s.released }},
	setting[example, uint32]{name: "added", check: atMost(10), reset: model.Unlimited,
		tag: firstSettingTag, since: compat.V4, code: wire.Uint[uint32], field: func(s *example) *uint32 { return &s.added }},
}}

func TestARowGivesASettingAllItsBehavior(t *testing.T) {
	if err := exampleTable.Validate(example{added: 11}); err == nil || err.Field != "added" {
		t.Errorf("a value above the maximum: %v", err)
	}
	if err := exampleTable.Validate(example{added: model.Unlimited}); err != nil {
		t.Errorf("the reset value: %v", err)
	}

	stored := exampleTable.Create(example{added: 5})
	for _, c := range []struct{ got, want example }{
		{stored, example{3, 5}},
		{exampleTable.Create(example{1, model.Unlimited}), example{1, 0}},
		{exampleTable.Update(stored, example{released: 1}), example{1, 5}},
		{exampleTable.Update(stored, example{added: model.Unlimited}), example{3, 0}},
	} {
		if c.got != c.want {
			t.Errorf("got %+v, want %+v", c.got, c.want)
		}
	}
	if got := strings.Join(exampleTable.Differences(stored, example{3, 6}), ", "); got != "added is 5, not 6" {
		t.Errorf("got the differences %q", got)
	}

	fields := exampleTable.Tagged()
	if got := fields.Feature(&stored); got != (compat.Feature{Name: "the setting added", Since: compat.V4}) {
		t.Errorf("got the gate %+v", got)
	}
	if got := fields.Feature(&example{released: 1}); got != (compat.Feature{}) {
		t.Errorf("a released setting has the gate %+v", got)
	}
	var c wire.Codec
	fields.Code(&c, &stored)
	if !bytes.Equal(c.Buf, []byte{1, firstSettingTag, 5}) {
		t.Errorf("got the bytes %x", c.Buf)
	}
}
