// Package cmdline has what the host's commands share with the commands for jobs, which can't import each other.
package cmdline

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Width is how wide help and tables may be, in characters.
const Width = 100

// Formats are the values of --output.
var Formats = []string{"table", "wide", "json"}

// CheckFormat checks the value of --output.
func CheckFormat(format string) error {
	if !slices.Contains(Formats, format) {
		return fmt.Errorf("--output must be table, wide or json, not %q", format)
	}
	return nil
}

// WrapFlags wraps the descriptions of flags in the usage of all commands.
func WrapFlags(root *cobra.Command) {
	unwrapped := root.UsageFunc()
	root.SetUsageFunc(func(c *cobra.Command) error {
		var usage strings.Builder
		out := c.OutOrStderr()
		c.SetOut(&usage)
		defer c.SetOut(out)
		if err := unwrapped(c); err != nil {
			return err
		}
		text := usage.String()
		for _, flags := range []*pflag.FlagSet{c.LocalFlags(), c.InheritedFlags()} {
			text = strings.Replace(text, flags.FlagUsages(), flags.FlagUsagesWrapped(Width), 1)
		}
		_, err := io.WriteString(out, text)
		return err
	})
}

// Ask prints a question, and returns the next line of the input. It returns when ctx ends, although that doesn't interrupt the read.
func Ask(ctx context.Context, in io.Reader, out io.Writer, question string) (string, error) {
	fmt.Fprint(out, question)
	type result struct {
		line string
		err  error
	}
	answer := make(chan result, 1)
	go func() {
		line, err := readLine(in)
		answer <- result{line, err}
	}()
	select {
	case r := <-answer:
		return r.line, r.err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

// readLine reads one byte at a time, so that it doesn't consume the next answer.
func readLine(in io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); ; line = append(line, b[0]) {
		_, err := io.ReadFull(in, b)
		switch {
		case err != nil && len(line) == 0:
			return "", fmt.Errorf("read your answer: %w", err)
		case err != nil || b[0] == '\n':
			return strings.TrimSuffix(string(line), "\r"), nil
		}
	}
}

// IsYes reports whether an answer agrees.
func IsYes(answer string) bool {
	answer = strings.ToLower(strings.TrimSpace(answer))
	return answer == "y" || answer == "yes"
}
