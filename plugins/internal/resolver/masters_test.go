//go:build linux

package resolver

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func servers(all ...string) (parsed []netip.AddrPort) {
	for _, s := range all {
		parsed = append(parsed, netip.MustParseAddrPort(s))
	}
	return parsed
}

// announce tells a new plugin process about the masters, as the agent does.
func announce(t *testing.T, folder string, masters ...string) {
	data, _ := json.Marshal(map[string][]string{"http": masters})
	s := &Service{Folder: folder, Log: slog.New(slog.DiscardHandler)}
	s.UpdateDocuments(t.Context(), document.Update{Put: []document.Document{{Key: document.MasterAddresses(), Data: data}}})
}

func TestContainersFollowTheMasters(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "dns")
	announce(t, folder, "127.0.0.1:6050")
	announce(t, folder, "127.0.0.1:6050", "127.0.0.2:6050")
	announce(t, folder, "127.0.0.2:6050", "127.0.0.3:6050")
	for name, c := range map[string]struct{ launched, current, former []netip.AddrPort }{
		"from the time of the first master": {
			servers("127.0.0.1:6055"), servers("127.0.0.2:6055", "127.0.0.3:6055"), servers("127.0.0.1:6055"),
		},
		"with a scheduler that the agent hasn't heard of yet": {
			servers("127.0.0.4:6055", "127.0.0.3:6055"), servers("127.0.0.4:6055", "127.0.0.3:6055", "127.0.0.2:6055"), nil,
		},
		"with a scheduler on a machine of its own": {servers("127.0.0.9:6055"), servers("127.0.0.9:6055"), nil},
		"without schedulers":                       {},
	} {
		current, former := readMasters(mastersFile(folder)).schedulersOf(&Record{Zone: Zone{Servers: c.launched}})
		if !slices.Equal(current, c.current) || !slices.Equal(former, c.former) {
			t.Errorf("a container %s asks %v and then %v, want %v and then %v", name, current, former, c.current, c.former)
		}
	}
}

func TestOnlyMastersAreAskedFromTheMachine(t *testing.T) {
	t.Parallel()
	folder := filepath.Join(t.TempDir(), "dns")
	announce(t, folder, "127.0.0.2:5050")
	for server, want := range map[string]bool{"127.0.0.2:5055": true, "127.0.0.2:5056": false, "127.0.0.3:5055": false} {
		for _, joined := range []bool{true, false} {
			c := &container{Record: Record{Joined: joined}, mastersFile: mastersFile(folder)}
			if got := c.trusts(netip.MustParseAddrPort(server)); got != (want && joined) {
				t.Errorf("a container with Joined = %v trusts %s: %v", joined, server, got)
			}
		}
	}
}
