package client

import (
	"bytes"
	"context"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// flaky plays a master and an agent with one growing file. Each answer in trouble goes wrong in another way.
type flaky struct {
	mu      sync.Mutex
	file    []byte
	asked   int
	server  *httptest.Server
	trouble func(n int, w http.ResponseWriter, whole []byte) bool
}

func (f *flaky) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	var call agent.Call
	var answer proto.Message
	if proto.Unmarshal(body, &call) == nil && call.GetReadFile() != nil {
		if !strings.HasSuffix(call.GetReadFile().GetPath(), "/stdout") {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		rest := f.file[min(int(call.GetReadFile().GetOffset()), len(f.file)):]
		answer = &agent.Response{ReadFile: &agent.Response_ReadFile{Data: append([]byte{}, rest[:min(len(rest), 300)]...), Size: proto.Uint64(uint64(len(f.file)))}}
	}
	whole, err := proto.Marshal(answer)
	if err != nil {
		panic(err)
	}
	f.asked++
	if !f.trouble(f.asked, w, whole) {
		_, _ = w.Write(whole)
	}
}

func (f *flaky) grow(text string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.file = append(f.file, text...)
}

// Whatever happens to agent and master on the way, each byte of a followed file comes once.
func TestFollowGoesOn(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	f := &flaky{trouble: func(_ int, w http.ResponseWriter, whole []byte) bool {
		switch random.IntN(6) {
		case 0:
			panic(http.ErrAbortHandler) // killed before it answers
		case 1:
			w.Header().Set("Content-Length", "1000000") // killed in the middle
			_, _ = w.Write(whole)
			panic(http.ErrAbortHandler)
		case 2:
			w.WriteHeader(http.StatusServiceUnavailable) // recovering
			return true
		}
		return false
	}}
	f.server = httptest.NewUnstartedServer(f)
	f.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	f.server.Start()
	defer f.server.Close()
	c, err := leader.New(leader.Config{Masters: []string{f.server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	task := &mesos.Task{
		TaskId: &mesos.TaskID{Value: proto.String("t")}, FrameworkId: &mesos.FrameworkID{Value: proto.String("f")},
		AgentId: &mesos.AgentID{Value: proto.String("S0")},
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for range 10 {
			f.grow("some more of the output\n")
			time.Sleep(20 * time.Millisecond)
		}
	}()
	var got bytes.Buffer
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := (&Client{Client: c}).Sandbox(task).Follow(ctx, &got, "stdout", done, nil); err != nil {
		t.Fatal(err)
	}
	if got.String() != string(f.file) {
		t.Errorf("%d bytes of %d: %q", got.Len(), len(f.file), got.String())
	}
}

// What other flags would mend ends it.
func TestFollowDoesNotWaitForMistakes(t *testing.T) {
	t.Parallel()
	f := &flaky{trouble: func(n int, w http.ResponseWriter, _ []byte) bool {
		if n > 1 {
			w.WriteHeader(http.StatusForbidden)
		}
		return n > 1
	}}
	f.server = httptest.NewServer(f)
	defer f.server.Close()
	c, err := leader.New(leader.Config{Masters: []string{f.server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	task := &mesos.Task{AgentId: &mesos.AgentID{Value: proto.String("S0")}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := (&Client{Client: c}).Sandbox(task).Follow(ctx, io.Discard, "stdout", nil, nil); !leader.IsStatus(err, http.StatusForbidden) {
		t.Errorf("%v", err)
	}
}
