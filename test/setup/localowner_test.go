//go:build linux

package setup

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/test/lan"
)

func TestLocalServesOnlyItsOwner(t *testing.T) {
	for name, settings := range map[string]string{
		"one master":    `flags= ports="5050 5051 5055"`,
		"three masters": `flags=--masters=3 ports="5050 5051 5055 5060 5070"`,
	} {
		t.Run(name, func(t *testing.T) {
			lan.RunLocal(t, nil, settings+"\n"+lan.Source(t, "testdata/local-owner.sh"),
				`^the person: 200$`, `^a stranger: 403$`, `^the host name: 403$`, `^a task: 200$`,
				`(serves only root.*user with ID 65534.*\nstatus \d+\n.*){2}`, `reader: run 1 succeeded`,
				`^the task from before is served$`, `^files for a stranger: \[\]$`, `^markers: \[\]$`)
		})
	}
}

func TestTypedInputStaysOutOfTheSandbox(t *testing.T) {
	lan.RunLocal(t, nil, lan.Source(t, "testdata/local-history.sh"),
		`(?s)typed-42.*typed-42`, `^on disk: \[/var/lib/home/.bash_history\]$`, `^notes: 200$`, `^.viminfo: 404$`, `^listed: notes$`)
}

func TestLocalServesItsContainers(t *testing.T) {
	images := t.TempDir()
	lan.SaveImage(t, images)
	lan.RunLocal(t, nil, "images="+images+"\n"+lan.Source(t, "testdata/local-containers.sh"),
		`^reader-false: run 1 succeeded`, `^reader-true: run 1 succeeded`,
		`^head-false: run 1 succeeded`, `^head-true: run 1 succeeded`)
}
