package call

import (
	"fmt"

	"github.com/tapedeck/tapedeck/core/compat"
	"github.com/tapedeck/tapedeck/core/internal/tagged"
	"github.com/tapedeck/tapedeck/core/model"
	"github.com/tapedeck/tapedeck/core/wire"
)

// firstSettingTag is the lowest tag of a setting. The calls and records that hold settings use the lower ones.
const firstSettingTag = 32

// setting is a row for a field of type V in the settings S. In a request, the zero value means that the
// setting is not named.
type setting[S any, V comparable] struct {
	name  string // in errors; the name of the API's field
	field func(*S) *V
	check func(name string, value V) *model.Error // nil: every value is valid
	// byDefault is stored if a creation does not name the setting. A setting with a tag has none,
	// because records from before it have the zero value.
	byDefault V
	reset     V      // if not zero, the value with which a request stores zero
	verb      string // formats a value; empty: %v
	// optional lets a repeated creation that leaves the setting out match any stored value. An operator can then
	// change it without breaking the programs that create the resource whenever they start.
	optional bool

	// The settings of cluster version 1 have a fixed position. All later ones need these columns.
	tag   uint32
	since compat.Version
	code  func(*wire.Codec, *V)
}

// settingsRow is a setting of any type.
type settingsRow[S any] interface {
	validate(asked *S) *model.Error
	update(stored, asked *S)
	fillDefault(stored *S)
	isNamed(asked *S) bool
	difference(stored, wanted *S) string
	tagged() (tagged.Field[*S], bool)
}

func (s setting[S, V]) isNamed(asked *S) bool {
	var zero V
	return *s.field(asked) != zero
}

func (s setting[S, V]) validate(asked *S) *model.Error {
	value := *s.field(asked)
	if s.check == nil || !s.isNamed(asked) || value == s.reset {
		return nil
	}
	return s.check(s.name, value)
}

func (s setting[S, V]) update(stored, asked *S) {
	if !s.isNamed(asked) {
		return
	}
	value := *s.field(asked)
	if value == s.reset {
		var zero V
		value = zero
	}
	*s.field(stored) = value
}

func (s setting[S, V]) fillDefault(stored *S) {
	if !s.isNamed(stored) {
		*s.field(stored) = s.byDefault
	}
}

func (s setting[S, V]) difference(stored, wanted *S) string {
	is, want := *s.field(stored), *s.field(wanted)
	if is == want || (s.optional && !s.isNamed(wanted)) {
		return ""
	}
	verb := "%v"
	if s.verb != "" {
		verb = s.verb
	}
	return fmt.Sprintf("%s is "+verb+", not "+verb, s.name, is, want)
}

func (s setting[S, V]) tagged() (tagged.Field[*S], bool) {
	if s.tag == 0 {
		return tagged.Field[*S]{}, false
	}
	var zero V
	if s.tag < firstSettingTag || s.since < compat.V4 || s.code == nil || s.byDefault != zero {
		panic(fmt.Sprintf("setting %s needs a tag from %d on, a version, a codec and no default", s.name, firstSettingTag))
	}
	return tagged.Value(s.tag, "the setting "+s.name, s.since, s.field, s.code), true
}

// SettingsTable has the rows of the settings S. Fields of S without a row are left as they are.
type SettingsTable[S any] struct{ rows []settingsRow[S] }

// Validate checks each setting that a request names.
func (t SettingsTable[S]) Validate(asked S) *model.Error {
	for _, r := range t.rows {
		if err := r.validate(&asked); err != nil {
			return err
		}
	}
	return nil
}

// Update returns the stored settings with those that a request names.
func (t SettingsTable[S]) Update(stored, asked S) S {
	for _, r := range t.rows {
		r.update(&stored, &asked)
	}
	return stored
}

// Create returns the settings that a creation stores.
func (t SettingsTable[S]) Create(asked S) S {
	stored := t.Update(asked, asked)
	for _, r := range t.rows {
		r.fillDefault(&stored)
	}
	return stored
}

// Differences describes each setting that has another value than the wanted one.
func (t SettingsTable[S]) Differences(stored, wanted S) (texts []string) {
	for _, r := range t.rows {
		if text := r.difference(&stored, &wanted); text != "" {
			texts = append(texts, text)
		}
	}
	return texts
}

// Tagged returns the settings that calls and catalog records carry as tagged fields.
func (t SettingsTable[S]) Tagged() tagged.Fields[*S] {
	var fields []tagged.Field[*S]
	for _, r := range t.rows {
		if f, ok := r.tagged(); ok {
			fields = append(fields, f)
		}
	}
	return tagged.Of(fields...)
}
