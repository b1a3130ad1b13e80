package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"
)

// reportMarker separates a page's prose from the generated report below it.
const reportMarker = "<!-- tapedeck-sim bugs --write replaces everything below this line. -->\n"

// updateReport replaces the report in a file with update's result, and keeps the prose above reportMarker. A file
// without the marker is all report. A partial update needs an existing file.
func updateReport(file string, partial bool, update func(old string) (string, error)) error {
	content, err := os.ReadFile(file)
	if err != nil && partial {
		return fmt.Errorf("--write with --only or --replay requires an existing report: %w", err)
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	prose, report := "", string(content)
	if before, after, found := strings.Cut(report, reportMarker); found {
		prose, report = before+reportMarker, after
	}
	if report, err = update(report); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return os.WriteFile(file, []byte(prose+report), 0o644)
}

// part is what a page says from one title to the next: text, one table, text.
type part struct {
	before, after string
	rows          []string // without the two lines of the table's head
	head          string   // the first of them
}

func parts(page string) (out []part) {
	for i, text := range strings.Split(page, "\n## ") {
		if i > 0 {
			text = "\n## " + text
		}
		p := part{}
		before, table, there := strings.Cut(text, "\n| ")
		if p.before = before; there {
			p.before += "\n"
			lines := strings.SplitAfter("| "+table, "\n")
			end := slices.IndexFunc(lines, func(l string) bool { return !strings.HasPrefix(l, "|") })
			if end < 0 {
				end = len(lines)
			}
			if end >= 2 {
				p.head, p.rows, p.after = lines[0], lines[2:end], strings.Join(lines[end:], "")
			}
		}
		out = append(out, p)
	}
	return out
}

// cells of a table's row; the first is cells[0].
func cells(row string) []string {
	out := strings.Split(strings.Trim(strings.TrimSpace(row), "|"), "|")
	for i := range out {
		out[i] = strings.TrimSpace(out[i])
	}
	return out
}

// numberOf is the bug's that a row begins with; 0: none.
func numberOf(row string) int {
	n, _ := strconv.Atoi(cells(row)[0])
	return n
}

// joined is a page of all bugs with what a page of some says of those in its place.
func joined(page, some string) (string, error) {
	old, fresh := parts(page), parts(some)
	if len(old) != len(fresh) || len(old) < 3 {
		return "", errors.New("the report has an unexpected format; regenerate it without --only")
	}
	renewed := map[int]bool{}
	for _, row := range fresh[0].rows {
		renewed[numberOf(row)] = true
	}
	var b strings.Builder
	for i := range old {
		o, f := &old[i], &fresh[i]
		rows := slices.DeleteFunc(o.rows, func(row string) bool { return renewed[numberOf(row)] })
		rows = append(rows, f.rows...)
		slices.SortStableFunc(rows, func(x, y string) int { return numberOf(x) - numberOf(y) })
		b.WriteString(o.before + o.head + "|" + strings.Repeat(" --- |", len(cells(o.head))) + "\n" + strings.Join(rows, ""))
		if i == 0 {
			_, rest, _ := strings.Cut(strings.TrimPrefix(o.after, "\n"), "\n")
			b.WriteString("\n" + summary(rows) + "\n" + rest)
			continue
		}
		b.WriteString(o.after)
	}
	return b.String(), nil
}
