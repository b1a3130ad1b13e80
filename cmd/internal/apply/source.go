package apply

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tapedeck/tapedeck/core/model"
)

// source is the place of a resource in a file. The zero value stands for a resource that no file names.
type source struct {
	file  string
	line  int
	lines map[string]int // of the fields that the file sets
}

func (s source) String() string {
	if s.line == 0 {
		return s.file
	}
	return fmt.Sprintf("%s:%d", s.file, s.line)
}

// of returns the place of a field, or that of the resource if the field is omitted.
func (s source) of(field string) source {
	return source{file: s.file, line: cmp.Or(s.lines[field], s.line)}
}

func (s source) has(field string) bool { return s.lines[field] != 0 }

// declared is a resource from a file.
type declared[R any] struct {
	spec R
	at   source
}

type problem struct {
	at   source
	text string
}

var (
	quotedURL    = regexp.MustCompile(`https?://[^\s"]+`)
	quotedSecret = regexp.MustCompile(`whsec_[\w+/=]+`)
)

// String hides credentials, which a missing comma or a wrong indentation can make part of any quoted value.
func (p problem) String() string {
	text := quotedURL.ReplaceAllStringFunc(p.text, redactURL)
	text = quotedSecret.ReplaceAllString(text, "whsec_...")
	if p.at.file == "" {
		return text
	}
	return p.at.String() + ": " + text
}

// problems collects mistakes, so that one run reports all of them.
type problems []problem

func (p *problems) addf(at source, format string, args ...any) {
	*p = append(*p, problem{at, fmt.Sprintf(format, args...)})
}

// lines returns the first problems in the order of the files.
func (p problems) lines() (lines []string) {
	const most = 50
	slices.SortStableFunc(p, func(a, b problem) int {
		return cmp.Or(cmp.Compare(a.at.file, b.at.file), cmp.Compare(a.at.line, b.at.line))
	})
	for _, one := range p[:min(len(p), most)] {
		lines = append(lines, one.String())
	}
	if len(p) > most {
		lines = append(lines, fmt.Sprintf("and %d more", len(p)-most))
	}
	return slices.Compact(lines) // an entry with several permissions is several rules
}

func (p problems) err() error {
	if len(p) == 0 {
		return nil
	}
	return errors.New("nothing was changed:\n" + strings.Join(p.lines(), "\n"))
}

var (
	// messageWord matches a quoted text, which is the user's own, or a name.
	messageWord = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[\w.]+`)
	goDuration  = regexp.MustCompile(`^(\d+h)?\d+m[\d.]+s$`)
)

func (f field[R]) apiName() string { return cmp.Or(f.api, strings.ReplaceAll(f.name, "-", "_")) }

// refusal returns an error of the broker's own validation in the terms of the files, at the field that it is about.
func (k *kind[R]) refusal(at source, err *model.Error) problem {
	nameOf := func(word string) string {
		if i := slices.IndexFunc(k.fields, func(f field[R]) bool { return f.apiName() == word }); i >= 0 {
			return k.fields[i].name
		}
		return word
	}
	text := messageWord.ReplaceAllStringFunc(err.Message, func(word string) string {
		if d, err := time.ParseDuration(word); err == nil && goDuration.MatchString(word) {
			return formatDuration(d)
		}
		if word == err.Field || strings.Contains(word, "_") {
			return nameOf(word)
		}
		return word
	})
	return problem{at.of(nameOf(err.Field)), text}
}
