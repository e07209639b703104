package inventory

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/sys/atomicfile"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/hook"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/proto/kind"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// snapshotFile is in the work directory. Other processes can't read the agent's database, because the agent has locked it.
const snapshotFile = "inventory.json"

// snapshot is what Check needs to know about a running agent.
type snapshot struct {
	// ID and Info are those of durable.Agent.
	ID        string
	Info      []byte
	Isolators map[string]savedFacts
	Hooks     hook.AgentChanges
	// Total and Reserved are those of agent.State. Used leaves out what doesn't come from the configuration or from plugins.
	Total, Reserved, Used resource.Resources
}

// Publish keeps a snapshot of the agent in its work directory, for Check, until ctx ends.
func (v *Inventory) Publish(ctx context.Context, state func() *agent.State) {
	var written []byte
	for {
		// After an error, such as a full disk, the next round tries again.
		text, err := json.Marshal(v.snapshot(state()))
		if err == nil && !bytes.Equal(text, written) && atomicfile.WriteUnsynced(filepath.Join(v.Conf.WorkDir, snapshotFile), text) == nil {
			written = text
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return
		}
	}
}

func (v *Inventory) snapshot(s *agent.State) snapshot {
	saved := v.Store.Agent().Info
	if saved == nil { // the agent gets its ID in this run
		info := proto.CloneOf(s.Info)
		attributes, _ := v.Attributes() // the agent has started with them
		info.Attributes = wire.AttributesToMesos(attributes)
		saved, _ = proto.Marshal(info) // the agent has encoded it, too
	}
	used := s.Used.NonRevocable().NonShared().Filter(func(r resource.Resource) bool { return r.Provider == "" })
	v.contributing.Lock()
	defer v.contributing.Unlock()
	return snapshot{
		ID: s.AgentID, Info: saved, Isolators: v.isolatorFacts(), Hooks: v.changes, Total: s.Total, Reserved: s.Reserved, Used: used,
	}
}

// Check returns an error if the agent that runs in the work_dir of s would refuse to start with s, or would lack resources for
// its tasks, reservations or volumes. If no agent runs there, it returns nil. Any process can call it, including that agent.
//
// It starts no plugin. It assumes that hooks and isolators report what they do now, and that new ones add nothing.
func Check(s *config.Settings) error {
	if s.Agent == nil {
		return nil
	}
	text, err := os.ReadFile(filepath.Join(s.Agent.WorkDir, snapshotFile))
	if errors.Is(err, fs.ErrNotExist) || !durable.InUse(s.Agent.WorkDir) {
		return nil
	}
	var running snapshot
	if err = cmp.Or(err, json.Unmarshal(text, &running)); err != nil {
		return fmt.Errorf("compare with the running agent: %w", err)
	}
	next := running.inventoryWith(s)
	total, err := next.Total()
	if err != nil {
		return err
	}
	info, err := next.Describe(running.port(s.Agent))
	if err != nil {
		return err
	}
	return cmp.Or(next.compatible(durable.Agent{ID: running.ID, Info: running.Info}, info, total), running.checkFit(total))
}

// inventoryWith returns the inventory that the agent would have after a restart with other settings.
func (r *snapshot) inventoryWith(s *config.Settings) *Inventory {
	next := &Inventory{Conf: s.Agent}
	if len(s.Of(kind.Hook)) > 0 {
		next.changes = r.Hooks
	}
	for _, p := range s.Of(kind.Isolator) {
		next.isolators = append(next.isolators, &agentIsolator{name: p.Name, contribution: r.Isolators[p.Name].contribution, same: true})
	}
	return next
}

// port returns the port that the agent would advertise. If the system chooses it, that's taken to be the saved one.
func (r *snapshot) port(conf *config.Agent) int32 {
	_, text, _ := net.SplitHostPort(cmp.Or(conf.Advertise, conf.Listen))
	if port, _ := strconv.ParseUint(text, 10, 16); port != 0 {
		return int32(port)
	}
	saved := &mesos.AgentInfo{}
	_ = proto.Unmarshal(r.Info, saved) // the comparison reports the error
	return saved.GetPort()
}

// checkFit returns an error if a machine with these resources lacks something that is reserved or in use. It ignores what
// the agent lacks already, so that a failed GPU doesn't block every other change.
func (r *snapshot) checkFit(machine resource.Resources) error {
	total := conversion.Restore(machine, r.Reserved)
	if lost := r.Reserved.Minus(total).Minus(r.Reserved.Minus(r.Total)); !lost.IsEmpty() {
		return fmt.Errorf("the resources %s have no room for these reservations and volumes: %.1000s; "+
			"remove or move them first (`mezzo reservations` and `mezzo volumes` list them)", machine, lost)
	}
	if lost := r.Used.Minus(total).Minus(r.Used.Minus(r.Total)); !lost.IsEmpty() {
		return fmt.Errorf("the resources %s lack %.1000s that running tasks use: wait for those tasks to end, or drain the agent first",
			machine, lost)
	}
	return nil
}
