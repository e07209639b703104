package endpoint

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/scheduler"
)

func TestAllowanceIsPerPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := NewAllowance(10)
		take := func(name string, n int64) func() {
			t.Helper()
			release, err := a.Take(t.Context(), auth.Principal{Name: name}, n)
			if err != nil {
				t.Fatal(err)
			}
			return release
		}
		first := take("greedy", 8)
		began := time.Now()
		take("modest", 8)()
		if time.Since(began) != 0 {
			t.Fatal("a principal waited for another one")
		}
		time.AfterFunc(time.Second, first)
		second := take("greedy", 8)
		if waited := time.Since(began); waited != time.Second {
			t.Fatalf("waited for %s, want 1s", waited)
		}
		first() // releasing it again does nothing
		_, err := a.Take(t.Context(), auth.Principal{Name: "greedy"}, 8)
		var answer *Error
		if !errors.As(err, &answer) || answer.Status != http.StatusServiceUnavailable || answer.Header.Get("Retry-After") == "" {
			t.Fatalf("too much at a time: got %v, want a 503 with Retry-After", err)
		}
		if _, err := a.Take(t.Context(), auth.Principal{Name: "greedy"}, 11); !errors.As(err, &answer) || answer.Status != http.StatusRequestEntityTooLarge {
			t.Fatalf("more than the whole allowance: got %v, want a 413", err)
		}
		second()
	})
}

// A list of a million empty strings takes far more memory than its text.
func TestSizeOfStrings(t *testing.T) {
	t.Parallel()
	body := []byte(`{"type":"REVIVE","revive":{"roles":[` + strings.Repeat(`"",`, 999_999) + `""]}}`)
	if size, err := decodedSize(JSON, body, &scheduler.Call{}); err != nil || size < 30<<20 {
		t.Errorf("got %d bytes, %v; want more than 30 MiB", size, err)
	}
}

// A body of 2 MB that would take 250 MB in memory is refused. A principal can have one of 25 MB at a time: two would exceed freeDecoding.
func TestBodiesOfEmptyMessages(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := NewCalls()
		read := func(name string, messages int) (func(), error) {
			body := `{"type":"ACCEPT","accept":{"operations":[` + strings.Repeat("{},", messages-1) + `{}]}}`
			r := httptest.NewRequest(http.MethodPost, "/", bytes.NewReader([]byte(body)))
			r.Header.Set("Content-Type", TypeJSON)
			return calls.Read(r.WithContext(t.Context()), auth.Principal{Name: name}, &scheduler.Call{})
		}
		var answer *Error
		if _, err := read("x", 1_000_000); !errors.As(err, &answer) || answer.Status != http.StatusRequestEntityTooLarge {
			t.Fatalf("a million messages: got %v, want a 413", err)
		}
		var held []func()
		for {
			done, err := read("x", 100_000)
			if err != nil {
				if !errors.As(err, &answer) || answer.Status != http.StatusServiceUnavailable {
					t.Fatal(err)
				}
				break
			}
			held = append(held, done)
		}
		if len(held) != 1 {
			t.Fatalf("one principal may have %d such calls at a time, want 1", len(held))
		}
		if done, err := read("y", 100_000); err != nil {
			t.Fatalf("another principal: %v", err)
		} else {
			done()
		}
		for _, done := range held {
			done()
		}
	})
}

// A long call counts until it's answered, with or without a length. Short ones don't wait for it.
func TestLongCallsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := NewCalls()
		read := func(length int, known bool) (func(), error) {
			text, call := strings.Repeat("x", length), &mesos.Label{}
			r := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(`{"key":"`+text+`"}`))
			if r.Header.Set("Content-Type", TypeJSON); !known {
				r.ContentLength = -1
			}
			done, err := calls.Read(r.WithContext(t.Context()), auth.Principal{Name: "web"}, call)
			if err == nil && call.GetKey() != text {
				t.Errorf("a call of %d bytes has changed", length)
			}
			return done, err
		}
		done, err := read(longBody*2, false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := read(longBody, true); err == nil {
			t.Error("a second long call didn't wait")
		}
		for _, known := range []bool{true, false} {
			if _, err := read(100, known); err != nil {
				t.Errorf("a short call: %v", err)
			}
		}
		done()
		if _, err := read(2*firstBytes, false); err != nil {
			t.Errorf("after the answer: %v", err)
		}
	})
}

// Calls that are short but have many parts keep a CPU busy, too.
func TestHeavyCallsTakeTurns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls, announced := NewCalls(), 0
		calls.OnHeavy = func() { announced++ }
		read := func(name string, messages int) (func(), error) {
			body := `{"type":"ACCEPT","accept":{"operations":[` + strings.Repeat("{},", messages-1) + `{}]}}`
			return calls.Decode(t.Context(), auth.Principal{Name: name}, JSON, []byte(body), &scheduler.Call{})
		}
		done, _ := read("x", 2000)
		for i, step := range []struct {
			who      string
			messages int
			admitted bool
		}{{"x", 2000, true}, {"x", 2000, false}, {"x", 10, true}, {"y", 2000, true}} {
			if _, err := read(step.who, step.messages); (err == nil) != step.admitted {
				t.Errorf("call %d: got %v, want admitted: %t", i, err, step.admitted)
			}
		}
		done()
		if _, err := read("x", 2000); err != nil {
			t.Errorf("after an answer: %v", err)
		}
		if announced != 4 {
			t.Errorf("%d heavy calls were announced, want 4", announced)
		}
	})
}

// Calls that are neither small nor heavy have a limit of their own, so they leave room for small ones, such as a KILL.
func TestMediumCallsAreLimited(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := NewCalls()
		read := func(name string, length int) error {
			body := `{"type":"MESSAGE","message":{"agent_id":{"value":"a"},"executor_id":{"value":"e"},"data":"` + strings.Repeat("x", length) + `"}}`
			_, err := calls.Decode(t.Context(), auth.Principal{Name: name}, JSON, []byte(body), &scheduler.Call{})
			return err
		}
		const medium = 64 << 10
		admitted := 0
		for read("x", medium) == nil {
			admitted++
		}
		if most := maxMedium / medium; admitted < most/4 || admitted > most {
			t.Errorf("%d calls were admitted, want %d to %d", admitted, most/4, most)
		}
		if err := errors.Join(read("x", 16), read("y", medium)); err != nil {
			t.Error(err)
		}
	})
}

// A form can have hundreds of resources.
func TestLongFormsAreHeavy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := NewCalls()
		read := func(name string, length int) (func(), error) {
			r := httptest.NewRequest(http.MethodPost, "/unreserve", strings.NewReader("resources="+strings.Repeat("x", length)))
			_, done, err := calls.Form(r, auth.Principal{Name: name})
			return done, err
		}
		const long = 60_000
		done, _ := read("x", long)
		for i, step := range []struct {
			who      string
			length   int
			admitted bool
		}{{"x", long, true}, {"x", long, false}, {"x", 1000, true}, {"y", long, true}} {
			if _, err := read(step.who, step.length); (err == nil) != step.admitted {
				t.Errorf("form %d: got %v, want admitted: %t", i, err, step.admitted)
			}
		}
		done()
		if _, err := read("x", long); err != nil {
			t.Errorf("after an answer: %v", err)
		}
	})
}
