package command

import (
	"testing"

	"github.com/spf13/pflag"
)

func TestWorkspaceKeepsTheSettingsThatFlagsLeaveOut(t *testing.T) {
	t.Parallel()
	for _, last := range []workspaceSettings{
		{image: "box", cpus: 4, mem: 512, gpus: 0.25},
		{image: "box", cpus: 0.5, mem: 512, gpus: 2},
	} {
		spec := last.spec("Alice@example.com")
		if err := spec.Normalize(); err != nil {
			t.Fatal(err)
		}
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		new(defaultSettings).addFlags(flags)
		flags.Bool("jupyter", false, "")
		if err := flags.Parse([]string{"--mem=2048", "--jupyter"}); err != nil {
			t.Fatal(err)
		}
		want := last
		want.mem = 2048
		if got := settingsOf(spec).with(flags); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
