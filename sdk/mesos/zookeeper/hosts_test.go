package zookeeper

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestNamesAreResolvedInEachRound(t *testing.T) {
	t.Parallel()
	dns := map[string][]string{}
	h := &hostProvider{lookUp: func(_ context.Context, host string) ([]string, error) {
		if dns[host] == nil {
			return nil, errors.New("no such host")
		}
		return dns[host], nil
	}}
	if err := h.Init([]string{"a:1", "b:2"}); err != nil {
		t.Fatal(err)
	}
	round := func(pause bool, want ...string) {
		t.Helper()
		var got []string
		for i := range want {
			address, retryStart := h.Next()
			if retryStart != (pause && i == 0) {
				t.Errorf("retryStart is %v for %s", retryStart, address)
			}
			got = append(got, address)
		}
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("tried %q, want %q", got, want)
		}
	}
	round(false, "a:1", "b:2")
	dns["b"] = []string{"10.0.0.2", "::2"}
	round(true, "10.0.0.2:2", "[::2]:2")
	h.Next()
	h.Connected()
	dns["a"], dns["b"] = []string{"10.0.1.1"}, []string{"10.0.1.2"}
	round(false, "10.0.1.1:1", "10.0.1.2:2")
	round(true, "10.0.1.1:1", "10.0.1.2:2")
}

func TestConnectNamesTheUnknownServer(t *testing.T) {
	t.Parallel()
	_, err := URL{Servers: []string{"no..such:2181"}}.Connect(t.Context(), time.Second) // an invalid name fails without a DNS query
	if err == nil || !strings.Contains(err.Error(), "no..such") {
		t.Errorf("got %v", err)
	}
}
