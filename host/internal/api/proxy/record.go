package proxy

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/internal/encoding/display"
	"github.com/mezzo-cluster/mezzo/internal/server/audit"
	"github.com/mezzo-cluster/mezzo/sdk/authorizer"
)

const (
	// reportsHeader is set in the responses of agents, because the masters of 0.3.0 look for it.
	reportsHeader = "Mezzo-Reports"
	// reportTime is how long an agent may take to report an audit record. The master waits this long even after the
	// client disconnects, so that a client can't escape auditing by hanging up.
	reportTime = 5 * time.Second
	// maxReport is the length of the longest report, in bytes.
	maxReport = 64 << 10
)

// report is the part of an audit record that the agent supplies. The master adds the caller, address, time and agent.
type report struct {
	Action   string `json:"action"`
	Object   string `json:"object"`
	Command  string `json:"command"`
	Reason   string `json:"reason"`
	Revision string `json:"revision"`
}

// reporter returns the agent's audit.Reporter, which sends a request's record to the master and waits for the reply.
func reporter(ask Ask, name string, log *slog.Logger) audit.Reporter {
	return func(ctx context.Context, r audit.Record) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime)
		defer cancel()
		encoded, _ := json.Marshal(report{r.Action, r.Object, r.Command, r.Reason, r.Revision}) // can't fail: only strings
		if _, err := ask(ctx, name, encoded); err != nil {
			log.Warn("audit record may not have reached the master", "action", r.Action, "principal", r.Principal, "error", err)
		}
	}
}

// pendingRecord is a proxied request's audit record. The agent can fill it in, but can't choose the principal or add a second record.
type pendingRecord struct {
	// name is a random key for the record. Only the agent that serves the request is told the key.
	name  string
	agent audit.Daemon

	mu sync.Mutex
	// entry holds what the master knows without the agent's report.
	entry auth.Entry
	// asked is set once the agent has asked the master to authorize a change. entry then describes that change.
	asked bool
}

func (p *Proxy) expectRecord(who auth.Principal, agent string, r *http.Request) *pendingRecord {
	pending := &pendingRecord{name: rand.Text(), agent: audit.Daemon{Kind: audit.Agent, Name: agent}, entry: audit.OfRequest(r)}
	pending.entry.Principal.Name = who.String()
	p.records.Store(pending.name, pending)
	return pending
}

// take claims the record and returns its entry. Only the first call returns ok, so the record is written at most once.
func (p *Proxy) take(pending *pendingRecord) (e auth.Entry, asked, ok bool) {
	_, ok = p.records.LoadAndDelete(pending.name)
	pending.mu.Lock()
	defer pending.mu.Unlock()
	return pending.entry, pending.asked, ok
}

// keepReport writes the record that an agent has reported.
func (p *Proxy) keepReport(pending *pendingRecord, encoded []byte) error {
	var r report
	if len(encoded) > maxReport || json.Unmarshal(encoded, &r) != nil {
		return errors.New("invalid audit record")
	}
	if e, _, ok := p.take(pending); ok {
		e.Action, e.Object, e.Command, e.Denied, e.Revision = r.Action, r.Object, r.Command, r.Reason, r.Revision
		p.config.Audit.Keep(pending.agent, e)
	}
	return nil
}

// settle writes the audit record if the agent changed or refused something, but didn't report it. The response may be nil.
func (p *Proxy) settle(pending *pendingRecord, resp *http.Response) {
	e, changes, ok := p.take(pending)
	switch {
	case !ok:
		return
	case resp == nil:
	case resp.StatusCode == http.StatusForbidden:
		e.Denied = cmp.Or(e.Denied, "refused by the agent")
	default:
		changes = changes && resp.StatusCode < http.StatusBadRequest // an error here means the request failed before authorization
	}
	if changes || e.Denied != "" {
		p.config.Audit.Keep(pending.agent, e)
	}
}

// note updates the record when the agent asks the master for an authorization decision. The first change that the agent
// asks about becomes the record's action. If any change is denied, the whole record is marked as denied.
func (pending *pendingRecord) note(q auth.Question, o auth.Opinion) {
	if !isChange(q) {
		return
	}
	pending.mu.Lock()
	defer pending.mu.Unlock()
	if !pending.asked && q.Action != authorizer.GetEndpointWithPath {
		pending.entry.Action, pending.entry.Object = strings.ToUpper(string(q.Action)), cmp.Or(describe(q.Object), pending.entry.Object)
	}
	pending.asked = true
	if !o.Allowed {
		pending.entry.Denied = auth.RefusedBy(auth.TheMaster, cmp.Or(strings.Clone(display.Excerpt(o.Reason, 1024)), "not authorized"))
	}
}

func isChange(q auth.Question) bool {
	verb, _, _ := strings.Cut(string(q.Action), "_")
	if q.Action == authorizer.GetEndpointWithPath {
		return q.Object["method"] == http.MethodPost
	}
	return q.Object != nil && !slices.Contains([]string{"view", "get", "access", "wait"}, verb)
}

// describe summarizes a policy object: its string fields, and the IDs of its nested objects.
func describe(object map[string]any) string {
	var parts []string
	for _, field := range slices.Sorted(maps.Keys(object)) {
		value := object[field]
		if inner, ok := value.(map[string]any); ok {
			value = inner["id"]
		}
		if text, _ := value.(string); text != "" {
			parts = append(parts, fmt.Sprintf("%s=%s", field, auth.ID(text)))
		}
	}
	return display.Excerpt(strings.Join(parts, " "), 1024)
}
