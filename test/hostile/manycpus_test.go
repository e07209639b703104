//go:build linux

package hostile

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// manyPorts makes a task much larger in memory than in protobuf.
func manyPorts(t *mesos.TaskInfo) {
	visibility, ports := mesos.DiscoveryInfo_FRAMEWORK.Enum(), &mesos.Ports{}
	for range 9900 {
		ports.Ports = append(ports.Ports, &mesos.Port{Number: new(uint32(1)), Name: new(""), Protocol: new(""), Visibility: visibility})
	}
	t.Discovery = &mesos.DiscoveryInfo{Visibility: visibility, Ports: ports}
}

func muchData(t *mesos.TaskInfo) { t.Data = make([]byte, 3_900_000) }

// To refuse input, the agent checks whether the task has asked for any. That must not copy the task for each call.
func TestInputForLargeTasks(t *testing.T) {
	t.Setenv("GOMAXPROCS", "64")
	c := start(t, cluster.Site{})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	var bodies []string
	for i := range 5 {
		f.Run(cluster.Shell(fmt.Sprint(i), "exec sleep 1000", muchData, manyPorts))
		bodies = append(bodies, cluster.InputRecords(f.ContainerOf(fmt.Sprint(i))))
	}
	f.StepAside()
	header := append(mallory.Header(), "Message-Content-Type", "application/json")
	b.endures(func() {
		sendAtOnce(25, func(body string) {
			for range 5 {
				r, err := cluster.Request(http.MethodPost, c.Agents[0].Address, "/api/v1", "application/recordio", []byte(body), header...)
				if r.Status != http.StatusBadRequest && r.Status != http.StatusConflict {
					t.Errorf("got %d %.200s, %v", r.Status, r.Body, err)
				}
			}
		}, bodies...)
	})
}

// Each event stream decodes a new task for itself. More CPUs must not multiply the memory for that.
func TestEventsWithManyCPUs(t *testing.T) {
	t.Setenv("GOMAXPROCS", "64")
	c := start(t, cluster.Site{Agents: 3})
	b := newBystander(t, c)
	f := cluster.Subscribe(t, c, as(mallory), cluster.Speaking(cluster.Protobuf))
	on := map[string]int{}
	for i := range 13 {
		o := f.Offer(func(o *mesos.Offer) bool { return on[o.GetAgentId().GetValue()] < 5 })
		on[o.GetAgentId().GetValue()]++
		if err := f.Accept(o, cluster.Shell(fmt.Sprint("large", i), "exec sleep 1000", muchData)); err != nil {
			t.Fatal(err)
		}
		f.Await(fmt.Sprint("large", i), mesos.TaskState_TASK_RUNNING)
	}
	const tasks = 3
	var reading sync.WaitGroup
	for range 100 {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+c.Address+"/api/v1", strings.NewReader(`{"type":"SUBSCRIBE"}`))
		req.SetBasicAuth(mallory.Principal, mallory.Secret)
		req.Header.Set("Content-Type", "application/json")
		resp, err := http.DefaultClient.Do(req) //nolint:bodyclose // it ends with the test
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("SUBSCRIBE: %v, %v", resp, err)
		}
		reading.Go(func() { readLongEvents(t, resp.Body, tasks) })
	}
	b.endures(func() {
		for i := range tasks {
			f.Run(cluster.Shell(fmt.Sprint(i), "exec sleep 1000", manyPorts))
		}
		reading.Wait()
	})
}

func readLongEvents(t *testing.T, stream io.Reader, n int) {
	for events := recordio.NewReader(stream, 4<<20); n > 0; {
		event, err := events.Next()
		if err != nil {
			t.Errorf("read an event: %v", err)
			return
		}
		if len(event) > 400_000 {
			n--
		}
	}
}
