package daemon

import (
	"log/slog"
	"runtime"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/config"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// A record that is deleted after a restart must not stay in memory.
func TestRecoveredRecordsAreFreed(t *testing.T) { //nolint:paralleltest // it measures the heap
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	conf := &config.Agent{WorkDir: t.TempDir(), RuntimeDir: t.TempDir()}
	o := Options{Settings: &config.Settings{Agent: conf}, observers: observers{Log: slog.New(slog.DiscardHandler)}}
	key, before := record.FrameworkKey("f"), heapMB()
	a, err := openAgent(o)
	must(err)
	must(a.runs.Append(record.Op{Key: key, Value: record.Framework{Info: make([]byte, 16<<20)}.Encode()}))
	must(a.close())

	a, err = openAgent(o)
	must(err)
	_, err = a.newMachine(agent.Config{Info: &mesos.AgentInfo{}}, nil, time.Now())
	must(err)
	must(a.runs.Append(record.Op{Key: key}))
	must(a.close()) // it waits for the snapshot
	if grown := heapMB() - before; grown > 8 {
		t.Errorf("the agent still uses %d MB", grown)
	}
	runtime.KeepAlive(a)
}

func heapMB() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc >> 20)
}
