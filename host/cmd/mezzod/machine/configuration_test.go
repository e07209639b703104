package machine

import (
	"bytes"
	"io"
	"os"
	"testing"

	"github.com/mezzo-cluster/mezzo/configs"
)

func TestOnlyShippedConfigurationsAreWrittenAgain(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	m := &Machine{config: dir, data: dir, log: io.Discard}
	m.services = newSupervisor(m)
	r := &record{Settings: Settings{Address: "10.0.0.1", Port: DefaultPort}, Kind: MasterKind, State: member, Masters: []string{"10.0.0.1:5050"}}
	shipped, err := configs.Files.ReadFile("jobs.hcl")
	if err != nil {
		t.Fatal(err)
	}
	edited := []byte("# mine\n")
	for d, text := range map[daemon][]byte{scheduler: shipped, master: edited} {
		if err := os.WriteFile(m.configFile(d), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := m.replaceShipped(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	for d, want := range map[daemon][]byte{scheduler: m.render(r, scheduler), master: edited} {
		if got, _ := os.ReadFile(m.configFile(d)); !bytes.Equal(got, want) {
			t.Errorf("%s has\n%s\nwant\n%s", m.configFile(d), got, want)
		}
	}
}
