package daemon

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"

	"golang.org/x/sync/errgroup"

	"github.com/mezzo-cluster/mezzo/frameworks/jobs/api"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/discovery"
	"github.com/mezzo-cluster/mezzo/frameworks/jobs/scheduler"
)

// publicDNS returns a server for the teams that have dns = true.
func (c *Config) publicDNS(s *api.Server) *discovery.DNS {
	public := &discovery.DNS{Domain: c.DNSDomain, Teams: map[string]*discovery.Directory{}}
	for n, t := range c.Teams {
		if t.DNS {
			public.Teams[t.Name] = s.Teams[n].Directory
		}
	}
	return public
}

// serveTaskDNS lets the teams' tasks resolve names. Call it before the teams lead.
func (c *Config) serveTaskDNS(ctx context.Context, group *errgroup.Group, s *api.Server, log *slog.Logger) error {
	if c.TaskDNSListen == "off" {
		return nil
	}
	packets, err := net.ListenPacket("udp", cmp.Or(c.TaskDNSListen, c.Listen))
	if err != nil && c.TaskDNSListen == "" { // a configuration that doesn't ask for the port must not need it
		log.Warn("tasks can't resolve the names of jobs; set task_dns_listen", "error", err)
		return nil
	} else if err != nil {
		return fmt.Errorf("open task_dns_listen: %w", err)
	}
	context.AfterFunc(ctx, func() { packets.Close() })
	var teams []*discovery.Directory
	for _, t := range s.Teams {
		teams = append(teams, t.Directory)
	}
	var peers []string
	for _, peer := range c.RaftPeers {
		if peer != c.RaftAdvertise {
			peers = append(peers, hostOf(peer))
		}
	}
	server := discovery.NewTaskDNS(packets, c.publicDNS(s), teams, hostOf(c.Advertise), peers)
	for n, t := range s.Teams {
		t.Names = scheduler.Names{Servers: server.Servers, Public: c.Teams[n].DNS}
	}
	group.Go(server.Serve)
	return nil
}

func hostOf(address string) string {
	host, _, _ := net.SplitHostPort(address)
	return cmp.Or(host, "0.0.0.0")
}
