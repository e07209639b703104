package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/mezzo-cluster/mezzo/host/internal/policystore"
	"github.com/mezzo-cluster/mezzo/internal/cluster/policyset"
	"github.com/mezzo-cluster/mezzo/internal/cluster/replica"
	"github.com/mezzo-cluster/mezzo/sdk/document"
)

func newDocuments(r *report, bin *string) *cobra.Command {
	m, rounds, size := &masters{}, 0, 0
	key := document.Key{Owner: "bench", Name: policyset.Document}
	cmd := m.command(r, bin, "documents", "Measure how soon a changed document reaches all agents", func(ctx context.Context) ([]figure, error) {
		data, err := shippedPolicies(size)
		m.crowd.Reads = []string{key.Owner}
		if err := cmp.Or(err, m.startAgents(ctx, &m.crowd, 0, m.agents)); err != nil {
			return nil, err
		}
		before, cpu := m.residentMB(), m.countCPU()
		change, seconds := document.Change{Key: key, Audience: document.Cluster}, make([]float64, max(rounds, 1))
		for i := range seconds {
			began := time.Now()
			change.Data = slices.Concat([]byte{byte(i)}, data[1:])
			if change.Replaces, err = (replica.Client{Masters: m.client.Client}).Write(ctx, "benchmark", change); err != nil {
				return nil, err
			}
			if err := m.crowd.AwaitDocument(ctx, key, change.Data); err != nil {
				return nil, err
			}
			seconds[i] = time.Since(began).Seconds()
		}
		used, _ := cpu()
		slices.Sort(seconds)
		return []figure{
			{"document_bytes", "bytes", len(data), ""},
			{"median_seconds", "s", seconds[len(seconds)/2], ""},
			{"slowest_seconds", "s", slices.Max(seconds), "5 for 5,000 agents"},
			{"master_cpu_us_per_agent", "µs for each change", 1e6 * used / float64(m.agents*len(seconds)), ""},
			{"master_growth_mb", "MB", m.residentMB() - before, ""},
		}, nil
	})
	countFlag(cmd, &m.agents, "agents", 5000, "number of simulated agents")
	countFlag(cmd, &rounds, "rounds", 5, "how often to change the document")
	cmd.Flags().IntVar(&size, "bytes", 0, "size of the document; each agent has a copy in memory (default: that of the shipped policies)")
	cmd.Flags().BoolVar(&m.secured, "tls", false, "use mutual TLS")
	return cmd
}

// shippedPolicies returns the document with the shipped policies. Unless size is 0, it's repeated or cut to that size.
func shippedPolicies(size int) ([]byte, error) {
	if size < 0 || size > document.MaxSize {
		return nil, fmt.Errorf("--bytes must be at most %d", document.MaxSize)
	}
	files, err := policystore.Shipped()
	if err != nil {
		return nil, err
	}
	data, err := files.Encode()
	if err != nil {
		return nil, err
	}
	return bytes.Repeat(data, 1+size/len(data))[:cmp.Or(size, len(data))], nil
}
