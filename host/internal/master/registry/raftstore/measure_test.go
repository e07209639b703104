package raftstore

import (
	"testing"

	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
)

func TestMetrics(t *testing.T) {
	t.Parallel()
	s := open(t, t.TempDir())
	defer s.Close()
	nextEpoch(t, s)
	read := func() map[string]float64 {
		m := map[string]float64{}
		s.Metrics(m)
		return m
	}
	before := read()
	if before["registrar/state_fetch_ms"] <= 0 || before["registrar/log/recovered"] != 1 || before["registrar/log/ensemble_size"] != 1 {
		t.Errorf("metrics at the start: %v", before)
	}
	// The first commit records this master's address.
	if _, several := before["registrar/state_store_ms/count"]; several || before["registrar/state_store_ms"] <= 0 {
		t.Errorf("metrics at the start: %v", before)
	}
	const infoSize = 3000
	if err := commit(t, s, registry.AdmitAgent{ID: "a", Info: make([]byte, infoSize)}); err != nil {
		t.Fatal(err)
	}
	after := read()
	if grown := after["registrar/registry_size_bytes"] - before["registrar/registry_size_bytes"]; grown < infoSize || grown > 2*infoSize {
		t.Errorf("the registry grew by %v bytes, want a bit more than the new agent's info", grown)
	}
	if after["registrar/state_store_ms/count"] != 2 || after["registrar/queued_operations"] != 0 {
		t.Errorf("metrics after one change: %v", after)
	}
	if err := commit(t, s, registry.RemoveAgent{ID: "a"}); err != nil {
		t.Fatal(err)
	}
	if last := read(); last["registrar/state_store_ms/count"] != 3 || last["registrar/registry_size_bytes"] != before["registrar/registry_size_bytes"] ||
		last["registrar/state_store_ms/p50"] < last["registrar/state_store_ms/min"] || last["registrar/state_store_ms/p50"] > last["registrar/state_store_ms/max"] {
		t.Errorf("metrics after two changes: %v", last)
	}
}
