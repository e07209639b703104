package api_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// Clients of streaming calls have special headers. The error must name the call in any case.
func TestAgentStreamingCalls(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	const jsonType, stream = "application/json", "application/recordio"
	input := "33\n" + `{"type":"ATTACH_CONTAINER_INPUT"}`
	for _, c := range []struct {
		body, content, message, accept string
		status                         int
		text                           string
	}{
		{`{"type":"ATTACH_CONTAINER_OUTPUT"}`, jsonType, "", stream, 400, "Failed to validate agent::Call: Expecting 'attach_container_output' to be present"},
		{`{"type":"ATTACH_CONTAINER_INPUT"}`, jsonType, "", jsonType, 415, "Expecting 'Content-Type' to be application/recordio for ATTACH_CONTAINER_INPUT call"},
		{`{"type":"GET_HEALTH"}`, jsonType, jsonType, jsonType, 415, "Expecting 'Message-Content-Type' to be not set for non-streaming requests"},
		{"", stream, jsonType, jsonType, 400, "Received EOF while reading request body"},
		{input, stream, jsonType, jsonType, 400, "Failed to validate agent::Call: Expecting 'attach_container_input' to be present"},
		{input, stream, "", jsonType, 400, "Expecting 'Message-Content-Type' to be set for streaming requests"},
		{input, stream, "text/plain", jsonType, 415, "Expecting 'Message-Content-Type' of application/json or application/x-protobuf"},
		{"21\n" + `{"type":"GET_HEALTH"}`, stream, jsonType, jsonType, 415, "Streaming 'Content-Type' application/recordio is not supported for GET_HEALTH call"},
		{`{"type":"GET_HEALTH"}`, jsonType, "", stream, 406, "Streaming response is not supported for GET_HEALTH call"},
		{`{"type":"GET_HEALTH"}`, "text/plain", "", "", 415, "Expecting 'Content-Type' of application/json or application/x-protobuf or application/recordio"},
	} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, m.server.URL+"/api/v1", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		for name, value := range map[string]string{"Content-Type": c.content, "Message-Content-Type": c.message, "Accept": c.accept} {
			if value != "" {
				r.Header.Set(name, value)
			}
		}
		resp, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		if resp.StatusCode != c.status || string(text) != c.text {
			t.Errorf("%s as %q, accepting %q: got %d %s, want %d %s", c.body, c.content, c.accept, resp.StatusCode, text, c.status, c.text)
		}
	}
}

// The kernel rounds limits: 0.1 CPUs become 102 of 1,024 shares. The API must show what the task asked for.
func TestAgentSoftLimits(t *testing.T) {
	t.Parallel()
	m := newMachine(t, nil)
	m.run("F1", "t1")
	if _, text := m.get(t, "/monitor/statistics"); !strings.Contains(text, `"cpus_soft_limit":0.1,`) || !strings.Contains(text, `"mem_soft_limit_bytes":33554432`) {
		t.Errorf("got %s, want 0.1 CPUs and 32 MB", text)
	}
}
