package api_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

// Policies are asked about a framework as it will be, whatever the call omits or pretends.
func TestQuestionsAboutFrameworks(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	var asked []string
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(_ authorizer.Subject, a authorizer.Action, o map[string]any) string {
		mu.Lock()
		defer mu.Unlock()
		if a == authorizer.RegisterFramework {
			asked = append(asked, fmt.Sprint(o["name"], " ", o["principal"], " ", o["user"]))
		}
		return ""
	}}})
	const multi = `"capabilities": [{"type": "MULTI_ROLE"}]`
	s := c.subscribe(t, `{"user": "app", "name": "x", `+multi+`}`, as("alice", "a")...)
	id := `"id": {"value": "` + s.framework + `"}`
	body := `{"type": "UPDATE_FRAMEWORK", "framework_id": {"value": "` + s.framework + `"}, "update_framework": {"framework_info": {
		"user": "app", "name": "x", "roles": ["updated"], ` + id + `, ` + multi + `}}}`
	if resp, text := c.post(t, schedulerPath, body, append(as("alice", "a"), "Mesos-Stream-Id", s.stream)...); resp.StatusCode != 200 {
		t.Fatalf("UPDATE_FRAMEWORK: %d %s", resp.StatusCode, text)
	}
	c.subscribe(t, `{"user": "other", "name": "x", "roles": ["again"], `+id+`, `+multi+`}`, as("alice", "a")...)
	roles := `["r"` + strings.Repeat(`, "r"`, 1000) + `]`
	if got := dig(c.open(t, `{"user": "app", "name": "x", "roles": `+roles+`, `+multi+`}`, as("alice", "a")...).next(), "error", "message"); got == nil {
		t.Error("a framework with 1001 roles was accepted")
	}
	mu.Lock()
	defer mu.Unlock()
	if want := []string{"<nil> alice app", "updated alice app", "again alice app"}; !slices.Equal(asked, want) {
		t.Errorf("the authorizer was asked about %q, want %q", asked, want)
	}
}

// Somebody who knows a framework's ID can't delay its calls.
func TestStrangersCannotDelayCalls(t *testing.T) {
	t.Parallel()
	const patience = 3 * time.Second
	released, asked := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(released) })
	time.AfterFunc(patience, release)
	c := newCluster(t, options{authn: basic(t), auth: &policy{deny: func(s authorizer.Subject, _ authorizer.Action, _ map[string]any) string {
		if s.Principal == "bob" {
			close(asked)
			<-released
		}
		return ""
	}}})
	s := c.subscribe(t, `{"user": "app", "name": "x"}`, as("alice", "a")...)
	done := make(chan struct{})
	go func() {
		defer close(done)
		body := `{"type": "SUBSCRIBE", "framework_id": {"value": "` + s.framework + `"}, "subscribe": {"framework_info": {
			"user": "app", "name": "x", "id": {"value": "` + s.framework + `"}}}}`
		c.post(t, schedulerPath, body, as("bob", "b")...)
	}()
	select { // the master may refuse the call without asking the authorizer
	case <-asked:
	case <-done:
	}
	begun := time.Now()
	c.post(t, schedulerPath, `{"type": "REVIVE", "framework_id": {"value": "`+s.framework+`"}}`, append(as("alice", "a"), "Mesos-Stream-Id", s.stream)...)
	if took := time.Since(begun); took >= patience {
		t.Errorf("a call took %s, want less than %s", took, patience)
	}
	release()
	<-done
}
