package client

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/sdk/leader"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// rotating is a fake agent whose task writes bursts of output between reads. A burst is often larger than one read returns.
type rotating struct {
	random  *rand.Rand
	bursts  int
	written bytes.Buffer
	files   [][]byte // the newest comes first
	done    chan struct{}
}

func (r *rotating) write() {
	if r.bursts--; r.bursts == 0 {
		close(r.done)
	}
	for n := r.random.IntN(100); n > 0 && r.bursts >= 0; n-- {
		if len(r.files[0]) > 1000 {
			r.files = append([][]byte{nil}, r.files...)
		}
		line := fmt.Sprintln("at", r.written.Len())
		r.files[0] = append(r.files[0], line...)
		r.written.WriteString(line)
	}
}

func (r *rotating) ServeHTTP(w http.ResponseWriter, request *http.Request) {
	body, _ := io.ReadAll(request.Body)
	var call agent.Call
	if proto.Unmarshal(body, &call) != nil || call.GetReadFile() == nil {
		return
	}
	if r.random.IntN(3) == 0 {
		r.write()
	}
	age, _ := strconv.Atoi(strings.TrimPrefix(path.Ext(call.GetReadFile().GetPath()), "."))
	if age >= len(r.files) {
		w.WriteHeader(http.StatusNotFound)
		return
	}
	file := r.files[age]
	rest := file[min(int(call.GetReadFile().GetOffset()), len(file)):]
	answer, _ := proto.Marshal(&agent.Response{
		ReadFile: &agent.Response_ReadFile{Data: append([]byte{}, rest[:min(len(rest), 600)]...), Size: proto.Uint64(uint64(len(file)))},
	})
	_, _ = w.Write(answer)
}

// A reader that falls behind by several rotations still gets each byte once.
func TestFollowRotations(t *testing.T) {
	t.Parallel()
	for seed := range uint64(8) {
		r := &rotating{random: rand.New(rand.NewPCG(seed, 1)), bursts: 12, files: [][]byte{nil}, done: make(chan struct{})}
		r.write()
		r.write()
		server := httptest.NewServer(r)
		t.Cleanup(server.Close)
		c, err := leader.New(leader.Config{Masters: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			sandbox := (&Client{Client: c}).Sandbox(&mesos.Task{TaskId: &mesos.TaskID{Value: new("t")}, AgentId: &mesos.AgentID{Value: new("S0")}})
			var followed, copied bytes.Buffer
			if err := sandbox.Follow(t.Context(), &followed, "stdout", r.done, nil); err != nil || followed.String() != r.written.String() {
				t.Errorf("followed %d of %d bytes: %v", followed.Len(), r.written.Len(), err)
			}
			if err := sandbox.CopyAll(t.Context(), &copied, "stdout"); err != nil || copied.String() != r.written.String() {
				t.Errorf("copied %d of %d bytes: %v", copied.Len(), r.written.Len(), err)
			}
		})
	}
}
