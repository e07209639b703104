package zookeeper

import (
	"errors"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheFirstAnswerMustComeSoon(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		pauses []time.Duration // how long the server waits before each answer
		want   error
	}{
		"silent":     {[]time.Duration{time.Minute}, os.ErrDeadlineExceeded},
		"slow later": {[]time.Duration{time.Second, time.Minute}, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, server := net.Pipe()
			defer server.Close()
			conn := expectAnswer(client)
			var err error
			for _, pause := range c.pauses {
				answer := time.AfterFunc(pause, func() { _, _ = server.Write([]byte{1}) })
				_ = conn.SetReadDeadline(time.Now().Add(time.Hour)) // as the library does
				_, err = conn.Read(make([]byte, 1))
				answer.Stop()
			}
			if !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		})
	}
}
