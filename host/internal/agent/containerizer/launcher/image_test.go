//go:build unix

package launcher

import (
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
)

// The columns are images: without a command, with Cmd, with Entrypoint, and with both. An empty cell is an error.
func TestImageCommand(t *testing.T) {
	t.Parallel()
	images := []isolator.Image{
		{}, {Cmd: []string{"cmd", "c1"}}, {Entrypoint: []string{"entry", "e1"}}, {Entrypoint: []string{"entry", "e1"}, Cmd: []string{"cmd", "c1"}},
	}
	shell := "/bin/sh: sh -c value"
	for _, row := range []struct {
		name    string
		command containerizer.Command
		docker  bool
		want    [4]string
	}{
		{"nothing", containerizer.Command{}, false,
			[4]string{"", "cmd: cmd c1", "entry: entry e1", "entry: entry e1 cmd c1"}},
		{"arguments", containerizer.Command{Arguments: []string{"a", "b"}}, false,
			[4]string{"", "cmd: cmd a b", "entry: entry e1 a b", "entry: entry e1 a b"}},
		{"value", containerizer.Command{Value: "value"}, false,
			[4]string{"value: value", "value: value", "value: value", "value: value"}},
		{"value and arguments", containerizer.Command{Value: "value", Arguments: []string{"a", "b"}}, false,
			[4]string{"value: a b", "value: a b", "value: a b", "value: a b"}},
		{"empty shell", containerizer.Command{Shell: true}, false, [4]string{}},
		{"empty shell with arguments", containerizer.Command{Shell: true, Arguments: []string{"a"}}, false, [4]string{}},
		{"shell", containerizer.Command{Shell: true, Value: "value"}, false, [4]string{shell, shell, shell, shell}},
		{"shell with arguments", containerizer.Command{Shell: true, Value: "value", Arguments: []string{"a"}}, false, [4]string{shell, shell, shell, shell}},

		{"docker run IMAGE", containerizer.Command{}, true,
			[4]string{"", "cmd: cmd c1", "entry: entry e1", "entry: entry e1 cmd c1"}},
		{"docker run IMAGE value a", containerizer.Command{Value: "value", Arguments: []string{"a"}}, true,
			[4]string{"value: value a", "value: value a", "entry: entry e1 value a", "entry: entry e1 value a"}},
		{"docker run IMAGE a b", containerizer.Command{Arguments: []string{"a", "b"}}, true,
			[4]string{"a: a b", "a: a b", "entry: entry e1 a b", "entry: entry e1 a b"}},
		{"docker run --entrypoint /bin/sh", containerizer.Command{Shell: true, Value: "value"}, true, [4]string{shell, shell, shell, shell}},
	} {
		for i, want := range row.want {
			c, err := imageCommand(row.command, &images[i], row.docker)
			path, args := commandLine(c)
			got := path + ": " + strings.Join(args, " ")
			if err != nil {
				got = ""
			}
			if got != want {
				t.Errorf("%s, image %d: got %q, want %q", row.name, i, got, want)
			}
		}
	}
}
