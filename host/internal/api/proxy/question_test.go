package proxy_test

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// busy is an authorizer that never gets to the questions about mallory.
type busy struct {
	authorizer.Authorizer
	began, ended chan struct{}
}

func (b busy) Authorize(ctx context.Context, r authorizer.Request) (authorizer.Answer, error) {
	if r.Subject.Principal != "mallory" {
		return authorizer.Answer{Decisions: []authorizer.Decision{{Allowed: true}}}, nil
	}
	b.began <- struct{}{}
	<-ctx.Done()
	b.ended <- struct{}{}
	return authorizer.Answer{}, ctx.Err()
}

// A principal can keep its own questions waiting for the master's authorizer. That delays neither the requests of others nor
// the agent's messages.
func TestWaitingQuestionsDelayOnlyTheirPrincipal(t *testing.T) {
	t.Parallel()
	const requests = 6
	long := strings.Repeat("x", 100<<10)
	slow, arrived := busy{began: make(chan struct{}, requests), ended: make(chan struct{}, requests)}, make(chan struct{}, requests+1)
	r := newRigWith(t, auth.NewControl(slow), func(_ http.ResponseWriter, q *http.Request, who auth.Principal) error {
		arrived <- struct{}{}
		_, err := auth.NewControl(nil).Check(q.Context(), who, authorizer.AccessSandbox, &auth.Executor{Name: long, Framework: &auth.Framework{}})
		return err
	})
	post := func(ctx context.Context, name string) (status int) {
		req, _ := http.NewRequestWithContext(ctx, http.MethodPost, r.url, nil)
		req.Header.Set("Name", name)
		if resp, err := (&http.Transport{}).RoundTrip(req); err == nil {
			defer resp.Body.Close()
			return resp.StatusCode
		}
		return 0
	}
	patient, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	attack, end := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer end()
	for range requests {
		all.Go(func() { post(attack, "mallory") })
		<-arrived
	}
	<-slow.began
	if status := post(patient, "alice"); status != http.StatusOK {
		t.Fatalf("another principal got status %d", status)
	}
	r.agent.Send(r.conn, &linkv1.ToMaster{Body: &linkv1.ToMaster_Message{Message: &linkv1.FrameworkMessage{Data: []byte(long)}}})
	select {
	case <-r.messages:
	case <-patient.Done():
		t.Fatal("the agent's message didn't arrive")
	}
	end()
	select {
	case <-slow.ended:
	case <-patient.Done():
		t.Error("the question is still waiting after its request has ended")
	}
}

// A hostile agent can't make the master decode a question that takes seconds, or megabytes of stack.
func TestCostlyQuestionsAreRefused(t *testing.T) {
	t.Parallel()
	var r *rig
	r = newRigWith(t, auth.NewControl(busy{}), func(_ http.ResponseWriter, q *http.Request, _ auth.Principal) error {
		var caller struct{ Request string }
		text, _ := base64.StdEncoding.DecodeString(q.Header.Get("Mezzo-Caller"))
		_ = json.Unmarshal(text, &caller)
		nested := func(n int) string { return strings.Repeat("[", n) + strings.Repeat("]", n) }
		for value, answered := range map[string]bool{
			nested(50): true, nested(5000): false,
			`["\\",` + nested(5000) + `]`:                 false,
			`"\"` + strings.Repeat("[1e", 5000) + `"`:     true,
			"[" + strings.Repeat("true,{},", 5000) + "0]": true,
			"[" + strings.Repeat("5e-324,", 5000) + "0]":  false,
		} {
			question := `{"action":"access_sandbox","object":{"name":` + value + `}}`
			if _, err := r.Answer(q.Context(), caller.Request, []byte(question), func() {}); (err == nil) != answered {
				t.Errorf("%.30s of %d bytes: got error %v", value, len(value), err)
			}
		}
		return nil
	})
	if resp := r.post(t, "", nil, nil); resp.StatusCode != http.StatusOK { //nolint:bodyclose // post does
		t.Errorf("got status %d", resp.StatusCode)
	}
}
