package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/adhoc"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
)

// refusing is a containerizer that launches nothing.
type refusing struct{ containerizer.Containerizer }

func (refusing) Launch(context.Context, containerizer.Spec) error {
	return errors.New("asked to launch")
}

// forgetful is a store that keeps nothing.
type forgetful struct{}

func (forgetful) Put(string, []byte) error { return nil }
func (forgetful) Delete(string) error      { return nil }

// A restart has interrupted a launch, and its files are still there. If the client tries again, it must not hear that its container exists.
func TestLaunchAgainAfterRestart(t *testing.T) {
	t.Parallel()
	m, folder := newMachine(t, nil), t.TempDir()
	record, err := json.Marshal(&adhoc.Container{Name: "job", Sandbox: filepath.Join(folder, "job")})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	stop() // nothing is removed in the background
	config := adhoc.Config{Containerizer: refusing{}, Store: forgetful{}, Folder: folder}
	m.launched, _ = adhoc.Recover(ctx, config, map[string][]byte{"adhoc-1": record}, nil)
	response, body := m.post(t, `{"type":"LAUNCH_CONTAINER","launch_container":{"container_id":{"value":"job"},"command":{"value":"true"},
		"resources":[{"name":"cpus","type":"SCALAR","scalar":{"value":1}},{"name":"mem","type":"SCALAR","scalar":{"value":32}}]}}`)
	if !strings.Contains(body, "asked to launch") {
		t.Errorf("got %s: %s", response.Status, body)
	}
}
