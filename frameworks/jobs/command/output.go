package command

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"
	"unicode"

	"github.com/mezzo-cluster/mezzo/internal/cmdline"
	"github.com/mezzo-cluster/mezzo/internal/encoding/table"
)

// printable keeps the texts of tasks and catalogs from controlling the terminal.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}

func say(format string, args ...any) { fmt.Println(printable(fmt.Sprintf(format, args...))) }

// warn is like say, but leaves stdout to a command's result.
func warn(format string, args ...any) {
	fmt.Fprintln(os.Stderr, printable(fmt.Sprintf(format, args...)))
}

// show prints a value as JSON, or calls a function that prints it for people.
func (a *app) show(value any, plain func()) error {
	if a.output != "json" {
		plain()
		return nil
	}
	return cmdline.PrintJSON(os.Stdout, value)
}

// fetch gets a path from the scheduler, and shows the answer.
func fetch[T any](ctx context.Context, a *app, path string, plain func(T)) error {
	var answer T
	if err := a.client.Get(ctx, path, &answer); err != nil {
		return err
	}
	return a.show(answer, func() { plain(answer) })
}

// printTable prints a row for each item, or nothing. A header that starts with a line break puts an empty line above the table.
func printTable[T any](header string, items []T, row func(T) []any) {
	if len(items) == 0 {
		return
	}
	if strings.HasPrefix(header, "\n") {
		fmt.Println()
	}
	lines := [][]string{strings.Fields(header)}
	for _, item := range items {
		var line []string
		for _, cell := range row(item) {
			line = append(line, strings.ReplaceAll(printable(fmt.Sprint(cell)), "\n", " "))
		}
		lines = append(lines, line)
	}
	fmt.Print(table.Plain(lines))
}

func clock(t time.Time) string {
	if t.IsZero() {
		return "-"
	}
	return t.Local().Format(time.DateTime)
}
