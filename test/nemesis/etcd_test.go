//go:build linux

package nemesis

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/job"
)

const (
	etcdPort    = 31379
	etcdMembers = 3
	etcdLane    = "keys in etcd"
	// updatesLane is the timeline lane that records when etcd was being updated.
	updatesLane = "updates of etcd"
)

// etcd is one job with three members. A client keeps adding keys, while a developer keeps updating the job.
type etcd struct {
	*game

	keysMu sync.Mutex
	// sent counts the attempts, and confirmed has the keys that etcd has confirmed.
	sent      int
	confirmed []string
}

type etcdRange struct {
	Key []byte `json:"key"`
	End []byte `json:"range_end,omitempty"`
}

func (e *etcd) start() {
	e.members[lab].start("etcd")
	e.repeat(etcdLane, time.Second, e.addKey)
	e.client(e.keepUpdating)
}

// call sends a request to all machines, and returns the first response. Only members that are part of a quorum respond.
func (e *etcd) call(ctx context.Context, path string, keys etcdRange) (string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	body, _ := json.Marshal(keys) // marshaling byte slices can't fail
	answers, failures := make(chan string, machines), make(chan error, machines)
	for n := 1; n <= machines; n++ {
		go func() {
			if answer, err := request(ctx, http.MethodPost, "http://"+address(n, etcdPort)+path, string(body)); err != nil {
				failures <- err
			} else {
				answers <- answer
			}
		}()
	}
	var all error
	for range machines {
		select {
		case answer := <-answers:
			return answer, nil
		case err := <-failures:
			all = errors.Join(all, err)
		}
	}
	return "", all
}

func (e *etcd) addKey(ctx context.Context) error {
	e.sent++ // no lock is needed, because only this client uses the counter
	key := fmt.Sprint("key-", e.sent)
	if _, err := e.call(ctx, "/v3/kv/put", etcdRange{Key: []byte(key)}); err != nil {
		return err
	}
	e.keysMu.Lock()
	defer e.keysMu.Unlock()
	e.confirmed = append(e.confirmed, key)
	return nil
}

// keepUpdating starts a rolling update now and then, and records on the timeline how long each update lasts.
func (e *etcd) keepUpdating(ctx context.Context) {
	for version := int64(1); e.pause(time.Minute); version++ {
		from := e.now()
		_ = e.members[lab].submit(ctx, "etcd", version, job.Submission{}) // even after an error, the update may begin
		for updating := true; updating && ctx.Err() == nil; from = e.now() {
			time.Sleep(2 * time.Second)
			s, err := e.members[lab].status(ctx, "etcd")
			updating = err != nil || s.Deployment.Phase.Active()
			e.note(updatesLane, from, nil)
		}
	}
}

// judge excuses an outage if a fault hit a machine during an update, because that can leave only one etcd member running.
func (e *etcd) judge() {
	e.judgeOutages(etcdLane, func(s sickness) bool {
		struck := period{s.from, s.from}
		return slices.ContainsFunc(e.events(updatesLane), func(update event) bool { return update.overlap(struck) >= 0 })
	})
}

func (e *etcd) whole(ctx context.Context, since time.Duration) error {
	if err := e.served(etcdLane, since); err != nil {
		return err
	}
	return serving(ctx, e.members[lab], "etcd", etcdMembers)
}

// finish compares etcd's keys with those that it has confirmed.
func (e *etcd) finish(ctx context.Context) error {
	e.keysMu.Lock()
	confirmed := slices.Clone(e.confirmed)
	e.keysMu.Unlock()
	answer, err := e.call(ctx, "/v3/kv/range", etcdRange{Key: []byte("key-"), End: []byte("key.")})
	if err != nil {
		return err
	}
	var stored struct{ KVs []etcdRange }
	if err := json.Unmarshal([]byte(answer), &stored); err != nil {
		return err
	}
	for _, key := range confirmed {
		if !slices.ContainsFunc(stored.KVs, func(r etcdRange) bool { return string(r.Key) == key }) {
			e.breach(rowsLast, "etcd has confirmed %s, but doesn't have it", key)
			break
		}
	}
	return nil
}
