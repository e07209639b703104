//go:build linux || windows

package cluster

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
)

// ContainerOf waits until a task runs, and returns the IDs of its container from the outermost one, joined by dots.
func (f *Framework) ContainerOf(task string) (name string) {
	f.T.Helper()
	for id := f.Await(task, mesos.TaskState_TASK_RUNNING).GetContainerStatus().GetContainerId(); id != nil; id = id.GetParent() {
		name = strings.TrimSuffix(id.GetValue()+"."+name, ".")
	}
	return name
}

// ContainerCall returns a call about a container in JSON. The container has a name as from ContainerOf.
func ContainerCall(kind, container string, fields ...string) string {
	id := "null"
	for part := range strings.SplitSeq(container, ".") {
		id = fmt.Sprintf(`{"value":%q,"parent":%s}`, part, id)
	}
	return fmt.Sprintf(`{"type":%q,%q:{%s}}`, kind, strings.ToLower(kind), strings.Join(append(fields, `"container_id":`+id), ","))
}

// Running returns the field of a ContainerCall that runs a line of shell.
func Running(line string) string { return fmt.Sprintf(`"command":{"value":%q}`, line) }

// InputRecords returns the body of an ATTACH_CONTAINER_INPUT with ProcessIO messages in JSON.
func InputRecords(container string, messages ...string) string {
	call := ContainerCall("ATTACH_CONTAINER_INPUT", container, `"type":"CONTAINER_ID"`)
	body := fmt.Sprintf("%d\n%s", len(call), call)
	for _, m := range messages {
		call = `{"type":"ATTACH_CONTAINER_INPUT","attach_container_input":{"type":"PROCESS_IO","process_io":` + m + `}}`
		body += fmt.Sprintf("%d\n%s", len(call), call)
	}
	return body
}

// AgentAPI calls an agent's operator API.
type AgentAPI struct {
	T *testing.T
	// Address is the agent's, or the master's with /agents/ID.
	Address string
	// Header has names and values in turn.
	Header []string
}

// Try sends a call in JSON, or the records of a stream.
func (a AgentAPI) Try(body string) (Reply, error) {
	if strings.HasPrefix(body, "{") {
		return Request(http.MethodPost, a.Address, "/api/v1", JSON.Media, []byte(body), a.Header...)
	}
	header := append([]string{"Message-Content-Type", JSON.Media}, a.Header...)
	return Request(http.MethodPost, a.Address, "/api/v1", "application/recordio", []byte(body), header...)
}

// Must is like Try. It returns the response's body, which must have the status and contain the text.
func (a AgentAPI) Must(body string, status int, text string) string {
	a.T.Helper()
	r, err := a.Try(body)
	if err != nil || r.Status != status || !strings.Contains(r.Body, text) {
		a.T.Fatalf("%.300s\ngot %d %.1000s (%v)\nwant %d %s", body, r.Status, r.Body, err, status, text)
	}
	return r.Body
}

// Open makes a call whose response is a stream, which is closed when the test ends.
func (a AgentAPI) Open(body string) io.ReadCloser {
	a.T.Helper()
	resp, err := a.send(body)
	if err != nil {
		a.T.Fatal(err)
	}
	if resp.StatusCode != http.StatusOK {
		a.T.Fatal(Refusal(body, resp))
	}
	return resp.Body
}

// Peek is like Try for a call whose response is a stream. If the stream begins, Peek hangs up without reading it.
func (a AgentAPI) Peek(body string) (Reply, error) {
	resp, err := a.send(body)
	if err != nil {
		return Reply{}, err
	}
	defer resp.Body.Close()
	var text []byte
	if resp.StatusCode != http.StatusOK {
		text, err = io.ReadAll(resp.Body)
	}
	return Reply{resp.StatusCode, resp.Header, string(text)}, err
}

func (a AgentAPI) send(body string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(a.T.Context(), http.MethodPost, "http://"+a.Address+"/api/v1", strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", JSON.Media)
	for i := 0; i+1 < len(a.Header); i += 2 {
		req.Header.Set(a.Header[i], a.Header[i+1])
	}
	return Client.Transport.RoundTrip(req)
}
