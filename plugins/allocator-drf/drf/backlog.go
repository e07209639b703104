package drf

import (
	"container/list"
	"slices"
)

// maxRequestsEach is how many requests of one principal the allocator considers at a time. It serves all requests before each cycle, and
// lists them in one message. Without a limit, a principal with thousands of roles could hold up everybody's offers.
const maxRequestsEach = 1000

// backlog has the requests of a principal that are beyond maxRequestsEach.
type backlog struct {
	principal  string
	considered int       // how many of its requests are in requests.all
	deferred   list.List // of *request, the oldest first
}

// add adds a new request, or defers it if its principal has too many.
func (q *requests) add(r *request) {
	principal := r.client.framework.Principal
	if q.backlogs[principal] == nil {
		q.backlogs[principal] = &backlog{principal: principal}
	}
	r.backlog = q.backlogs[principal]
	if r.backlog.considered == maxRequestsEach {
		r.deferred = r.backlog.deferred.PushBack(r)
		return
	}
	r.backlog.considered++
	q.all = append(q.all, r)
}

// remove undoes add. The principal's oldest deferred request takes the place that becomes free.
func (q *requests) remove(r *request) {
	b := r.backlog
	if r.deferred != nil {
		b.deferred.Remove(r.deferred)
		return
	}
	at := slices.Index(q.all, r)
	if oldest := b.deferred.Front(); oldest != nil {
		next, _ := b.deferred.Remove(oldest).(*request)
		q.all[at], next.deferred = next, nil
		return
	}
	q.all = shrunk(slices.Delete(q.all, at, at+1))
	if b.considered--; b.considered == 0 {
		delete(q.backlogs, b.principal)
	}
}
