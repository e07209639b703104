package hook

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/agent/containerizer"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin"
	"github.com/mezzo-cluster/mezzo/host/internal/plugin/internal/testbinary"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

var testPlugin string

func TestMain(m *testing.M) { testbinary.Main(m, &testPlugin) }

// Each hook sees the changes of those before it. Broken ones change nothing, and matter only at their own points.
func TestChain(t *testing.T) {
	t.Parallel()
	h := plugin.New(plugin.Options{
		RuntimeDir: filepath.Join(testbinary.ShortDir(t), "run"), DataDir: testbinary.ShortDir(t), Logger: slog.New(slog.DiscardHandler),
	})
	var specs []plugin.Spec
	for i, mode := range []string{"good", "dies", "good", "lies"} {
		specs = append(specs, plugin.Spec{Kind: "hook", Name: "dcba"[i : i+1], Binary: testbinary.As(t, testPlugin, "hook", mode)})
	}
	if err := h.Start(t.Context(), specs, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(h.Stop)
	chain := New(h.Of("hook"))
	s := &mesos.TaskStatus{Labels: &mesos.Labels{Labels: []*mesos.Label{{Key: new("twice")}, {Key: new("private")}, {Key: new("twice")}}}}
	err := chain.DecorateStatus(t.Context(), "f", s)
	if text := fmt.Sprint(err); !strings.Contains(text, `hook "c"`) || !strings.Contains(text, `hook "a": the plugin breaks its contract`) {
		t.Errorf("error: %v", err)
	}
	if len(s.GetLabels().GetLabels()) != 3 || !maps.Equal(labelMap(s.GetLabels()), map[string]string{"twice": "", "seen": "db"}) ||
		s.GetContainerStatus().GetNetworkInfos()[0].GetIpAddresses()[0].GetIpAddress() != "192.0.2.1" {
		t.Errorf("status: %v", s)
	}
	if err := chain.DecorateContainer(t.Context(), &containerizer.Spec{}); err != nil {
		t.Error(err)
	}
}

func TestHooksSeeNoSecrets(t *testing.T) {
	t.Parallel()
	command := containerizer.Command{Environment: []containerizer.Variable{{Name: "A", Value: "a"}, {Name: "B", Value: "b", Secret: true}}}
	if got := describeContainer(&containerizer.Spec{Command: command}).GetEnvironment(); !maps.Equal(got, map[string]string{"A": "a"}) {
		t.Errorf("a hook sees %v", got)
	}
}

// A hook without points runs beside the daemon, and nothing depends on it.
func TestHookWithoutPoints(t *testing.T) {
	t.Parallel()
	data := testbinary.ShortDir(t)
	h := plugin.New(plugin.Options{RuntimeDir: filepath.Join(data, "run"), DataDir: data, Logger: slog.New(slog.DiscardHandler)})
	s := plugin.Spec{Kind: "hook", Name: "test", Binary: testbinary.As(t, testPlugin, "hook", "idle")}
	if err := h.Start(t.Context(), []plugin.Spec{s}, plugin.Strict); err != nil {
		t.Fatal(err)
	}
	chain := New(h.Of("hook"))
	h.Stop()
	_, err := os.Stat(filepath.Join(data, "hook-test", "started"))
	if err = errors.Join(err, chain.DecorateStatus(t.Context(), "f", &mesos.TaskStatus{})); err != nil {
		t.Error(err)
	}
}
