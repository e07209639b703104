//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// registers uses the failover timeouts of some frameworks as registers: SUBSCRIBE writes one, and a backup reads all. Each request
// goes to a random master and is never repeated. Each write has its own value.
type registers struct {
	t     *testing.T
	began time.Time
	// values counts the writes, and acknowledged those that have succeeded.
	values, acknowledged atomic.Int64

	mu      sync.Mutex
	history map[string][]porcupine.Operation // by framework; the input is true for writes, and the output is the value
}

var registerNames = []string{"register-a", "register-b"}

const (
	writers = 4
	// never is when a write returns whose result is unknown.
	never = math.MaxInt64
	// leastValue keeps the frameworks from being removed.
	leastValue = 1_000_000
)

func (r *registers) now() int64 { return int64(time.Since(r.began)) }

func (r *registers) run(ctx context.Context, random *rand.Rand) {
	for backoff.Sleep(ctx, time.Duration(random.IntN(300))*time.Millisecond) == nil {
		ctx, cancel := context.WithTimeout(ctx, time.Duration(1+random.IntN(6))*time.Second)
		if address := httpAddress(1 + random.IntN(masters)); random.IntN(2) == 0 {
			r.write(ctx, address, registerNames[random.IntN(len(registerNames))])
		} else {
			r.read(ctx, address)
		}
		cancel()
	}
}

func (r *registers) record(name string, op porcupine.Operation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history[name] = append(r.history[name], op)
}

func (r *registers) write(ctx context.Context, address, name string) {
	value := leastValue + r.values.Add(1)
	op := porcupine.Operation{Input: true, Output: value, Call: r.now(), Return: never}
	defer func() { r.record(name, op) }()
	f := cluster.NewFramework(r.t, &cluster.Cluster{Address: address}, cluster.Speaking(cluster.Protobuf))
	f.Info.Id, f.Info.FailoverTimeout = &mesos.FrameworkID{Value: &name}, proto.Float64(float64(value))
	resp, err := f.Post(ctx, &scheduler.Call{
		Type: scheduler.Call_SUBSCRIBE.Enum(), FrameworkId: f.Info.Id, Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: f.Info, SuppressedRoles: []string{"*"}},
	}, "")
	if err != nil {
		return
	}
	defer resp.Body.Close()
	first, event := recordio.NewReader(resp.Body, 1<<20), &scheduler.Event{}
	if data, err := first.Next(); err == nil && proto.Unmarshal(data, event) == nil && event.GetType() == scheduler.Event_SUBSCRIBED {
		op.Return = r.now()
		r.acknowledged.Add(1)
	}
}

func (r *registers) read(ctx context.Context, address string) {
	called := r.now()
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/registry/backup", nil)
	resp, err := cluster.Client.Do(req)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	var backup hosttest.RegistrySnapshot
	if resp.StatusCode != http.StatusOK || json.NewDecoder(resp.Body).Decode(&backup) != nil {
		return
	}
	for _, name := range registerNames {
		value := int64(backup.State.Frameworks[name].FailoverTimeout / time.Second)
		r.record(name, porcupine.Operation{Input: false, Output: value, Call: called, Return: r.now()})
	}
}

func (r *registers) check() {
	for name, history := range r.history {
		if !linearizable(history) {
			r.t.Errorf("%s is not linearizable: %v", name, history)
		}
	}
	r.t.Logf("%d of %d writes acknowledged", r.acknowledged.Load(), r.values.Load())
}

func linearizable(history []porcupine.Operation) bool {
	seen := map[any]bool{}
	for _, op := range history {
		if op.Input == false {
			seen[op.Output] = true
		}
	}
	// A write that nobody has confirmed or seen can always come last. Each one would double the search.
	history = slices.DeleteFunc(slices.Clone(history), func(op porcupine.Operation) bool { return op.Return == never && !seen[op.Output] })
	return porcupine.CheckOperations(porcupine.Model{
		Init: func() any { return int64(0) },
		Step: func(state, write, value any) (bool, any) { return write == true || state == value, value },
	}, history)
}

func TestLostWriteIsFound(t *testing.T) {
	history := []porcupine.Operation{{Input: true, Output: int64(1), Call: 1, Return: 2}, {Input: false, Output: int64(0), Call: 3, Return: 4}}
	if linearizable(history) {
		t.Error("an acknowledged write may be lost")
	}
	if history[0].Return = never; !linearizable(history) {
		t.Error("a write without an answer must happen")
	}
}
