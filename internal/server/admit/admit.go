// Package admit is a daemon's overload protection: one gate that every request passes once. It follows Kubernetes' API Priority and Fairness.
//
// A request belongs to a class and a principal, and has a cost in bytes. It needs two things to run:
//
//   - Seats, which stand for CPU time. Each class has its own, so no class can starve another. A lone principal can use all of a class's
//     seats. When other principals arrive, each gets an equal share right away, even if the first one still holds those seats.
//   - Room in the ledger, which counts the bytes of all requests in flight. When it's full, the gate sheds (cancels) requests, starting
//     with those of the principal that holds the most bytes.
//
// A request that can't run waits in its principal's queue, and is refused after MaxWait. The package imports only the standard library.
package admit

import (
	"fmt"
	"net/http"
	"runtime"
	"time"
)

// Class is a kind of request.
type Class int

const (
	// Agents is the class for messages from agents and executors, and for acknowledgements.
	Agents Class = iota
	// Changes are all other calls that change something.
	Changes
	// Reads return the state, or a part of it.
	Reads
	// Streams stay open. They need seats only until they have started.
	Streams
	// Strangers are requests from clients that haven't signed in, so the client's address serves as the principal. Other classes exceed
	// their seat limit to give a new principal its share. This class never does, because an attacker can easily get many addresses.
	Strangers

	classes = iota
)

func (c Class) String() string {
	return [classes]string{"agents", "changes", "reads", "streams", "strangers"}[c]
}

const (
	// MaxWait is how long a request waits to be admitted.
	MaxWait = 10 * time.Second
	// Overhead estimates the bytes that an open request needs for connection buffers and goroutine stacks, on top of its cost.
	Overhead = 32 << 10
	// A request takes one extra seat for every seatBytes of its cost, because large requests take longer to decode.
	seatBytes = 16 << 10
)

// Config has the limits of a Gate.
type Config struct {
	// Seats is how many small requests of each class run at a time.
	Seats [classes]int
	// Memory is the ledger's limit in bytes. While the heap is near GOMEMLIMIT, the limit can drop to an eighth of this value.
	Memory int64
	// Open limits the number of open requests; 0 means no limit. Above the limit, the gate sheds a request of the principal
	// that has the most. Keep Open below the connection limit, so that a principal with few requests can still connect.
	Open int
}

// Defaults returns the limits for this machine. With these limits, requests in flight use less than 512 MB, garbage included.
//
// Most classes get many seats, because their calls mostly wait for the state machine or a plugin. Reads are CPU-bound,
// and Go polls the network only every 10 ms while all CPUs are busy, so Reads get only half of the CPUs.
func Defaults() Config {
	cpus := runtime.GOMAXPROCS(0)
	return Config{Memory: 192 << 20, Seats: [classes]int{Agents: 256, Changes: 128, Reads: max(1, cpus/2), Streams: 128, Strangers: 64}}
}

// Refusal is the error of a request that isn't admitted, or is shed later.
type Refusal struct {
	// Status is 413, 429 or 503.
	Status int
	// RetryAfter is 0 if retrying is pointless.
	RetryAfter time.Duration
	// Reason is the metrics' label: too_large, timeout, memory or open.
	Reason string
	text   string
}

func (r *Refusal) Error() string { return r.text }

// Respond writes the refusal as an HTTP response.
func (r *Refusal) Respond(w http.ResponseWriter) {
	if r.RetryAfter > 0 {
		w.Header().Set("Retry-After", fmt.Sprint(int(r.RetryAfter.Seconds())))
	}
	http.Error(w, r.text, r.Status)
}

func tooLarge(cost, limit int64) *Refusal {
	return &Refusal{http.StatusRequestEntityTooLarge, 0, "too_large",
		fmt.Sprintf("The request needs %d MiB of memory, and the limit for all requests is %d MiB; split it", cost>>20, limit>>20)}
}

func timedOut(c Class) *Refusal {
	return &Refusal{http.StatusServiceUnavailable, time.Second, "timeout",
		fmt.Sprintf("The request has waited for %v behind others of the class '%s'; make fewer at a time", MaxWait, c)}
}

func outOfMemory(limit int64) *Refusal {
	return &Refusal{http.StatusTooManyRequests, MaxWait, "memory",
		fmt.Sprintf("Requests and unread responses have reached the limit of %d MiB, and this principal has the most; close some, or read faster", limit>>20)}
}

func tooManyOpen(limit int) *Refusal {
	return &Refusal{http.StatusTooManyRequests, MaxWait, "open",
		fmt.Sprintf("The limit of %d open requests is reached, and this principal has the most; close some (an operator can raise max_http_connections)", limit)}
}
