package httpconn_test

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/mezzo-cluster/mezzo/internal/httpconn"
)

// randomBody returns text that looks like parts of requests.
func randomBody(random *rand.Rand) string {
	parts := []string{"\r\n", "\n", "\r", "\r\n\r\n", "0\r\n", "Trailer: a,b,c", "GET / HTTP/1.1\r\n", "a", strings.Repeat(",\n", 300)}
	var b strings.Builder
	for range random.IntN(1 << random.IntN(9)) {
		b.WriteString(parts[random.IntN(len(parts))])
	}
	return b.String()
}

// inChunks encodes a body, and may add extensions and a trailer.
func inChunks(random *rand.Rand, body string) string {
	var b strings.Builder
	for body != "" {
		n := 1 + random.IntN(len(body))
		fmt.Fprintf(&b, []string{"%x", "%04X", "%x ", "%x;a=1f"}[random.IntN(4)]+"\r\n%s\r\n", n, body[:n])
		body = body[n:]
	}
	return b.String() + []string{"0\r\n\r\n", "00;a\r\n\r\n", "0\r\nA: b\r\nC: d\r\n\r\n"}[random.IntN(3)]
}

// randomRequest returns a valid request that leaves its connection open, and what echo answers.
func randomRequest(random *rand.Rand) (method, text, want string) {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	method, path, version := pick("GET", "HEAD", "POST", "POST", "PUT", "OPTIONS"), pick("/all", "/all", "/some", "/none"), pick("1.0", "1.1", "1.1")
	head := method + " " + path + pick("", "?"+strings.Repeat("a", 8<<10)) + " HTTP/" + version + "\r\nHost: x\r\nConnection: keep-alive\r\n" +
		pick("", "Cookie: "+strings.Repeat("a", random.IntN(8<<10))+"\r\n", "A: b\r\n c\r\n \r\n")
	if path == "/all" {
		head += pick("", "Expect: 100-continue\r\n")
	}
	body := randomBody(random)
	switch kind := random.IntN(3); {
	case kind == 0:
		body = ""
	case kind == 1 && version == "1.1":
		head, text = head+"Transfer-Encoding: chunked\r\n", inChunks(random, body)
	default:
		head, text = head+fmt.Sprintf("Content-Length: %d\r\n", len(body)), body
	}
	if method == "POST" {
		text += pick("", "\n", "\r\n", "\r\n\r\n")
	}
	if method != "HEAD" {
		want = body[:min(int64(len(body)), wanted[path])]
	}
	return method, strings.ReplaceAll(head+"\r\n", "\r\n", pick("\r\n", "\r\n", "\n")) + text, want
}

// wanted says how much of a body echo reads.
var wanted = map[string]int64{"/all": 1 << 20, "/some": 5, "/none": 0}

func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(io.LimitReader(r.Body, wanted[r.URL.Path]))
	synctest.Wait() // the server reads ahead
	w.Header().Set("Content-Length", fmt.Sprint(len(body)))
	_, _ = w.Write(body)
}

// sendInPieces splits text at random points.
func sendInPieces(conn net.Conn, text string, random *rand.Rand) {
	for text != "" {
		n := min(len(text), 1+random.IntN(1<<random.IntN(16)))
		_, _ = io.WriteString(conn, text[:n])
		text = text[n:]
	}
}

// Valid requests are answered, no matter how they're pipelined or split.
func FuzzValidRequests(f *testing.F) {
	for seed := range uint64(100) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0)) //nolint:gosec // it must be repeatable
			var methods, texts, want [10]string
			for i := range texts {
				methods[i], texts[i], want[i] = randomRequest(random)
			}
			l, _ := serve(t, 1<<20, echo)
			conn := l.Dial()
			defer conn.Close()
			go sendInPieces(conn, strings.Join(texts[:], ""), random)
			for i, from := 0, bufio.NewReader(conn); i < len(texts); {
				resp, err := http.ReadResponse(from, &http.Request{Method: methods[i]}) //nolint:bodyclose // the connection is closed
				if err != nil {
					t.Fatalf("request %d, %.200q: %v", i, texts[i], err)
				}
				if resp.StatusCode == http.StatusContinue {
					continue
				}
				if got, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || string(got) != want[i] {
					t.Fatalf("request %d, %.200q: got %s with %.50q, want %.50q", i, texts[i], resp.Status, got, want[i])
				}
				i++
			}
		})
	})
}

// A handler that takes over a connection gets everything after the header, even if it arrived with the header.
func TestHijack(t *testing.T) {
	t.Parallel()
	rest := strings.Repeat("T,\r\n\r\n", 2000)
	for _, size := range []int{1, 50, 1 << 20} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := serve(t, 1<<20, func(w http.ResponseWriter, _ *http.Request) {
				synctest.Wait() // the server reads ahead
				conn, from, _ := http.NewResponseController(w).Hijack()
				defer conn.Close()
				got, _ := io.ReadAll(io.LimitReader(from, int64(len(rest))))
				fmt.Fprint(conn, "HTTP/1.0 200 OK\r\n\r\n", string(got) == rest)
			})
			if got := answers(l.Dial(), "GET / HTTP/1.1\r\nHost: x\r\n\r\n"+rest, size); got != "true" {
				t.Errorf("in pieces of %d bytes: got %q", size, got)
			}
		})
	}
}

// Some clients send a line break after a body. The server must still notice when they hang up.
func TestHangupAfterLineBreak(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, open := serve(t, 1<<20, func(_ http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			<-r.Context().Done()
		})
		answers(l.Dial(), "POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}\r\n", 4096)
		if synctest.Wait(); open.Load() != 0 {
			t.Error("the request is still open")
		}
	})
}

// charges returns what each of the requests in text is charged.
func charges(t *testing.T, text string) (all []int) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l, _ := serve(t, 1<<20, func(_ http.ResponseWriter, r *http.Request) {
			refund, _ := httpconn.Charge(r, 0, func(bytes int) error {
				if bytes > 0 {
					all = append(all, bytes)
				}
				return nil
			})
			refund()
		})
		answers(l.Dial(), text, 4096)
	})
	return all
}

const shortRequest = "POST / HTTP/1.1\r\nHost: x\r\n\r\n"

var longRequest = strings.Replace(shortRequest, "/", "/"+strings.Repeat("a", 15<<10), 1)

// The server skips up to four bytes of line breaks after a POST. They must not make the next URL count as a field.
func TestURLAfterLineBreaks(t *testing.T) {
	t.Parallel()
	want := charges(t, longRequest)[0]
	for _, breaks := range []string{"\r\n", "\r\r\n", "\r\r\r\n", "\r\r\n\n"} {
		if got := charges(t, shortRequest+breaks+longRequest); len(got) != 2 || got[1] < want {
			t.Errorf("after %q: got %v, want at least %d for the second request", breaks, got, want)
		}
	}
}

// A proxy sends the requests of many clients on one connection. They don't pay for each other's long URLs.
func TestLongRequestIsForgotten(t *testing.T) {
	t.Parallel()
	got := charges(t, shortRequest+longRequest+shortRequest+shortRequest)
	if len(got) != 4 || got[2] > got[1]/3 || got[3] != got[0] {
		t.Errorf("got %v, want a high charge only for the second request", got)
	}
}
