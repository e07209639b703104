//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/apiserver"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
	"github.com/mezzo-cluster/mezzo/host/hosttest"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/internal/cluster/user"
	"github.com/mezzo-cluster/mezzo/sdk/backoff"
	"github.com/mezzo-cluster/mezzo/sdk/document"
	"github.com/mezzo-cluster/mezzo/sdk/leader"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/recordio"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
	"github.com/mezzo-cluster/mezzo/test/cluster"
)

// leastValue is the lower bound for register values. Some registers are frameworks' failover timeouts, and a short
// timeout would get the framework removed.
const leastValue = 1_000_000

// changes keeps changing a job, a secret, the users, the policies and two frameworks. The test treats each as a register: a single
// value that clients read and write. Every request goes to a random master or scheduler.
type changes struct {
	*game

	registers map[string]*register
	// flawed marks the registers for which a broken rule has already been reported.
	flawed map[string]bool
	values atomic.Int64
	// revealed holds the secret that each of readSecret's tasks received. The key is the unique value that identifies the task.
	revealed sync.Map
	// secretSet is true if the last change of the secret was acknowledged.
	secretSet bool
	// removed is a user whose removal was acknowledged, or 0.
	removed atomic.Int64
}

var frameworkRegisters = []string{"register-a", "register-b"}

const frameworksLane = "changes of frameworks"

func (c *changes) start() {
	c.registers, c.flawed = map[string]*register{}, map[string]bool{}
	for _, name := range append([]string{"job", "secret", "users", "policies"}, frameworkRegisters...) {
		c.registers[name] = &register{}
	}
	c.records.HandleFunc("/secret", func(_ http.ResponseWriter, r *http.Request) {
		c.revealed.Store(r.FormValue("value"), r.FormValue("secret"))
	})
	for range 2 {
		c.repeat(frameworksLane, 3*time.Second, c.writeFramework)
		c.repeat("changes of a job", 4*time.Second, c.swapJob)
	}
	c.repeat("reads of frameworks", 2*time.Second, c.readFrameworks)
	c.repeat("changes of a secret", 12*time.Second, c.changeSecret)
	c.repeat("changes of users", 5*time.Second, c.swapUser)
	c.repeat("changes of policies", 45*time.Second, c.swapPolicy) // less often, because each change makes every authorizer recompile
}

func (c *changes) newValue() int64 { return leastValue + c.values.Add(1) }

// attempt sends a write or a swap, and records it.
func (c *changes) attempt(name string, a access, send func() error) error {
	confirm := c.registers[name].begin(a)
	err := send()
	if err == nil {
		confirm(c.now())
	}
	return err
}

// unanswered returns a time span that starts now and never ends. It describes a request that has no response yet.
func (c *changes) unanswered() period { return period{c.now(), forever} }

// writeFramework sets a failover timeout, with SUBSCRIBE.
func (c *changes) writeFramework(ctx context.Context) error {
	name, value := frameworkRegisters[rand.IntN(len(frameworkRegisters))], c.newValue()
	info := cluster.NewFramework(c.t, &cluster.Cluster{}).Info
	info.Id, info.Principal, info.FailoverTimeout = &mesos.FrameworkID{Value: &name}, &c.admin.name, proto.Float64(float64(value))
	call, err := proto.Marshal(&scheduler.Call{
		Type: scheduler.Call_SUBSCRIBE.Enum(), FrameworkId: info.Id, Subscribe: &scheduler.Call_Subscribe{FrameworkInfo: info, SuppressedRoles: []string{"*"}},
	})
	if err != nil {
		return err
	}
	return c.attempt(name, write(c.unanswered(), value), func() error { return c.subscribe(ctx, call) })
}

func (c *changes) subscribe(ctx context.Context, call []byte) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	resp, err := c.admin.send(ctx, http.MethodPost, "https://"+c.anyMaster()+cluster.SchedulerPath, leader.Protobuf, call)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	data, err := recordio.NewReader(resp.Body, 1<<20).Next()
	var first scheduler.Event
	if err != nil || proto.Unmarshal(data, &first) != nil || first.GetType() != scheduler.Event_SUBSCRIBED {
		return fmt.Errorf("not subscribed: %s %s", resp.Status, first.GetError().GetMessage())
	}
	return nil
}

// readFrameworks takes a backup of the registry, and reads the two frameworks' failover timeouts from it.
func (c *changes) readFrameworks(ctx context.Context) error {
	from := c.now()
	var backup hosttest.RegistrySnapshot
	if err := c.admin.call(ctx, http.MethodPost, "https://"+c.anyMaster()+"/registry/backup", nil, &backup); err != nil {
		return err
	}
	for _, name := range frameworkRegisters {
		c.registers[name].record(read(period{from, c.now()}, int64(backup.State.Frameworks[name].FailoverTimeout/time.Second)))
	}
	return nil
}

var markedValue = regexp.MustCompile(`value-(\d+)`)

// valueIn finds "value-N" in a text, such as a job file, a policy or a user's name. It returns N, or 0 if there's no match.
func valueIn(text string) (value int64) {
	if found := markedValue.FindStringSubmatch(text); found != nil {
		value, _ = strconv.ParseInt(found[1], 10, 64)
	}
	return value
}

// swapJob changes a job with compare-and-swap. A plain read isn't a valid check, because a leader that has just been
// replaced may answer it with stale data. The same goes for shared documents.
func (c *changes) swapJob(ctx context.Context) error {
	var file apiserver.JobFile
	if err := c.members[lab].get(ctx, c.anyScheduler(), "/v1/file/note", &file); err != nil && !leader.IsStatus(err, http.StatusNotFound) {
		return err
	}
	value := c.newValue()
	return c.attempt("job", swap(c.unanswered(), valueIn(file.HCL), value), func() error {
		return c.members[lab].submit(ctx, "note", value, job.Submission{Expect: map[string]int{"note": file.Version}})
	})
}

// changeSecret first runs a task that reads the secret, and then sets a new value. Reading first keeps the new write
// from hiding that an earlier write was lost.
func (c *changes) changeSecret(ctx context.Context) error {
	if c.secretSet {
		if err := c.readSecret(ctx); err != nil {
			return err
		}
	}
	value := c.newValue()
	err := c.attempt("secret", write(c.unanswered(), value), func() error {
		return c.members[lab].post(ctx, c.anyScheduler(), "/v1/jobs", job.Submission{Secrets: map[string][]byte{"token": fmt.Append(nil, "value-", value)}})
	})
	c.secretSet = err == nil
	return err
}

// readSecret runs a task that says which secret it got.
func (c *changes) readSecret(ctx context.Context) error {
	from, value := c.now(), c.newValue()
	if err := c.members[lab].submit(ctx, "reveal", value, job.Submission{}); err != nil {
		return err
	}
	for c.now() < from+10*time.Second && backoff.Sleep(ctx, 200*time.Millisecond) == nil {
		if secret, found := c.revealed.Load(fmt.Sprint(value)); found {
			c.registers["secret"].record(read(period{from, c.now()}, valueIn(secret.(string))))
			return nil
		}
	}
	return errors.New("no task has said what the secret is")
}

// swapDocument changes a shared document, unless it has changed since it was read. edit returns the old value and the new data.
func (c *changes) swapDocument(ctx context.Context, name string, key document.Key, edit func(data []byte, value int64) (int64, []byte, error)) (int64, error) {
	var d document.Document
	if err := c.admin.get(ctx, c.anyMaster(), replica.Path+"/"+key.String(), &d); err != nil {
		return 0, err
	}
	value := c.newValue()
	old, data, err := edit(d.Data, value)
	if err != nil {
		return 0, err
	}
	change := document.Change{Key: key, Replaces: d.Version, Audience: d.Audience, Data: data}
	return old, c.attempt(name, swap(c.unanswered(), old, value), func() error {
		return c.admin.post(ctx, c.anyMaster(), replica.Path, map[string]any{"changes": []document.Change{change}})
	})
}

func guest(value int64) (name, secret string) {
	return fmt.Sprint("value-", value), fmt.Sprint("the-secret-of-the-guest-", value)
}

// swapUser removes the temporary user that the previous call added, and adds a new one.
func (c *changes) swapUser(ctx context.Context) error {
	signedIn := false
	removed, err := c.swapDocument(ctx, "users", replica.Logins, func(data []byte, value int64) (int64, []byte, error) {
		var logins user.Logins
		if err := json.Unmarshal(data, &logins); err != nil {
			return 0, nil, err
		}
		old := valueIn(string(data))
		signedIn = old != 0 && c.newLogin(guest(old)).get(ctx, c.anyScheduler(), "/v1/teams", new(any)) == nil
		oldName, _ := guest(old)
		delete(logins.Users, oldName)
		name, secret := guest(value)
		logins.Users[name] = user.User{Hash: user.QuickHash(secret)}
		data, err := json.Marshal(logins)
		return old, data, err
	})
	if err == nil && signedIn { // if the user couldn't sign in before, a refusal would prove nothing
		c.removed.Store(removed)
	}
	return err
}

func (c *changes) swapPolicy(ctx context.Context) error {
	const file = "nemesis.rego"
	key := document.Key{Owner: "opa", Name: policyset.Document}
	_, err := c.swapDocument(ctx, "policies", key, func(data []byte, value int64) (int64, []byte, error) {
		set, err := policyset.Decode(data)
		if err != nil {
			return 0, nil, err
		}
		old := valueIn(set[file])
		set[file] = fmt.Sprintf("package nemesis\n\nmark := \"value-%d\"\n", value)
		data, err = set.Encode()
		return old, data, err
	})
	return err
}

func (c *changes) judge() {
	for _, name := range slices.Sorted(maps.Keys(c.registers)) {
		if c.flawed[name] {
			continue
		}
		if flaw := c.registers[name].flaw(); flaw != nil {
			c.flawed[name] = true
			c.breach(changesLast, "the history of %s isn't linearizable: %q", name, flaw)
		}
	}
}

func (c *changes) whole(ctx context.Context, since time.Duration) error {
	err := c.succeeded(since, frameworksLane, "reads of frameworks", "changes of a job", "changes of a secret", "changes of users", "changes of policies")
	if err != nil || c.removed.Load() == 0 {
		return err
	}
	return c.finish(ctx)
}

// finish returns an error if any master or scheduler still accepts the most recently removed user.
func (c *changes) finish(ctx context.Context) error {
	if c.removed.Load() == 0 {
		return errors.New("no user was removed")
	}
	removed := c.newLogin(guest(c.removed.Load()))
	for _, n := range c.masterMachines() {
		for port, path := range map[int]string{masterPort: "/state", schedulerPort: "/v1/teams"} {
			if err := removed.get(ctx, address(n, port), path, nil); !leader.IsStatus(err, http.StatusUnauthorized) {
				return fmt.Errorf("%s doesn't refuse a removed user: %v", address(n, port), err)
			}
		}
	}
	return nil
}
