package agentapi

import (
	"context"
	"net/http"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/agent"
	"github.com/mezzo-cluster/mezzo/host/internal/api/document"
	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/isolator"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	v1 "github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

// container is a running container that the caller may see.
type container struct {
	*target
	pid int
	// image and imageDigest are as in containerizer.Status.
	image, imageDigest string
	// usage is nil if it isn't known.
	usage    *mesos.ResourceStatistics
	gpus     []isolator.GPUUsage
	pressure []isolator.Pressure
}

// own returns the executor whose own container this is, or nil.
func (c *container) own() *agent.Executor {
	if c.executor == nil || c.executor.Container != c.id {
		return nil
	}
	return c.executor
}

func (c *container) status() *mesos.ContainerStatus {
	s := &mesos.ContainerStatus{ContainerId: idOf(c.Name)}
	if c.pid > 0 {
		s.ExecutorPid = proto.Uint32(uint32(c.pid)) //nolint:gosec // positive
	}
	return s
}

func messageOf(c container) *v1.Response_GetContainers_Container {
	m := &v1.Response_GetContainers_Container{
		ContainerId: &mesos.ContainerID{Value: idOf(c.Name).Value}, ContainerStatus: c.status(), ResourceStatistics: c.usage,
	}
	if x := c.own(); x != nil {
		m.FrameworkId, m.ExecutorId, m.ExecutorName = &mesos.FrameworkID{Value: &x.Framework}, &mesos.ExecutorID{Value: &x.ID}, &x.Name
	}
	return m
}

// running returns the running containers that the caller may see, with what they use.
func (e *Endpoints) running(ctx context.Context, who auth.Principal, which selection) ([]container, error) {
	all, ids, err := e.visible(ctx, who, which)
	if err != nil || len(ids) == 0 {
		return all, err
	}
	return all, askPlugins(ctx, func() error { e.addUsage(ctx, all, ids); return nil })
}

// addUsage adds what the containers use. As in Mesos, it omits what can't be measured and logs why: a list without some
// figures is better than no list.
func (e *Endpoints) addUsage(ctx context.Context, all []container, ids []string) {
	// Isolators keep measuring if the call is canceled. So a client that hangs up must not get its seat back before they're done.
	usage, err := e.Agent.Usage(context.WithoutCancel(ctx), ids)
	if err != nil {
		e.Log.Warn("container usage is incomplete", "error", err)
	}
	statuses, _ := e.Agent.Status(ctx, ids) // as for the usage
	for i := range all {
		all[i].image, all[i].imageDigest = statuses[all[i].id].Image, statuses[all[i].id].ImageDigest
		if all[i].pid = statuses[all[i].id].Pid; all[i].own() != nil {
			all[i].pid = all[i].executor.Pid
		}
		if u, ok := usage[all[i].id]; ok {
			all[i].usage, all[i].gpus, all[i].pressure = statistics(u), u.GPUs, u.Pressure
			all[i].setRequests()
		}
	}
}

// setRequests sets the soft limits to what the container's tasks asked for. Isolators report values that the kernel has
// rounded: it stores CPUs as shares or weights, and memory in pages.
func (c *container) setRequests() {
	cpus, mem := c.resources.Amount("cpus"), c.resources.Amount("mem")
	if cpus > 0 {
		c.usage.CpusSoftLimit = proto.Float64(cpus.Float())
	}
	if mem > 0 {
		c.usage.MemSoftLimitBytes = proto.Uint64(uint64(mem.Float() * (1 << 20)))
	}
}

// containers answers /containers.
func (e *Endpoints) containers(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := e.Control.CheckRead(r.Context(), who, "/containers"); err != nil {
		return endpoint.AccessError(err)
	}
	params, err := endpoint.Params(r)
	if err != nil {
		return err
	}
	return e.writeContainers(w, r, who, true, selection{
		only: params.Get("container_id"), nested: params.Get("show_nested") == "true", standalone: params.Get("show_standalone") == "true",
	})
}

// statistics answers /monitor/statistics.
func (e *Endpoints) statistics(w http.ResponseWriter, r *http.Request, who auth.Principal) error {
	if err := e.Control.CheckRead(r.Context(), who, "/monitor/statistics"); err != nil {
		return endpoint.AccessError(err)
	}
	return e.writeContainers(w, r, who, false, selection{})
}

func (e *Endpoints) writeContainers(w http.ResponseWriter, r *http.Request, who auth.Principal, withStatus bool, which selection) error {
	defer e.Feed.Keep(r.Context(), who.Name)()
	all, err := e.running(r.Context(), who, which)
	if err != nil {
		return err
	}
	withConnections := r.URL.Query().Get("show_connections") == "true"
	withImages := r.URL.Query().Get("show_images") == "true"
	return endpoint.Document(w, r, func(doc *document.Writer) {
		doc.BeginList("")
		for _, c := range all {
			if !withStatus && c.usage == nil {
				continue
			}
			doc.Begin("")
			if withStatus {
				doc.Str("container_id", idOf(c.Name).GetValue())
			}
			if x := c.own(); x != nil {
				doc.Str("executor_id", x.ID)
				doc.Str("executor_name", x.Name)
				doc.Str("framework_id", x.Framework)
				doc.Str("source", x.Source)
			}
			if withConnections && c.own() != nil {
				doc.Int("connections", int64(e.connections.count(c.Name)))
			}
			if withImages {
				c.writeImage(doc)
			}
			if c.usage != nil {
				doc.Proto("statistics", c.usage)
				writeGPUs(doc, c.gpus)
				writePressure(doc, c.pressure)
			}
			if withStatus {
				doc.Proto("status", c.status())
			}
			doc.End()
		}
		doc.EndList()
	})
}

// writeImage says which image a container runs, and for which executor, even if the container is nested.
func (c *container) writeImage(doc *document.Writer) {
	if c.imageDigest == "" || c.executor == nil {
		return
	}
	doc.Begin("image")
	doc.Str("name", c.image)
	doc.Str("digest", c.imageDigest)
	doc.Str("framework_id", c.executor.Framework)
	doc.Str("executor_id", c.executor.ID)
	doc.End()
}

// getContainers answers GET_CONTAINERS.
func (e *Endpoints) getContainers(w http.ResponseWriter, r *http.Request, who auth.Principal, call *v1.Call, media endpoint.Media) error {
	defer e.Feed.Keep(r.Context(), who.Name)()
	asked := call.GetGetContainers()
	all, err := e.running(r.Context(), who, selection{nested: asked.GetShowNested(), standalone: asked.GetShowStandalone()})
	if err != nil {
		return err
	}
	part := endpoint.Part{Name: "get_containers", Lists: []endpoint.List{
		{Name: "containers", Each: endpoint.Messages(slices.Values(all), messageOf), OmitEmpty: true},
	}}
	return endpoint.Large(w, r, media, &v1.Response{Type: v1.Response_GET_CONTAINERS.Enum()}, part, func() error { return nil })
}

// writeGPUs lists a container's GPUs next to its statistics, where Mesos has no fields for them.
func writeGPUs(doc *document.Writer, gpus []isolator.GPUUsage) {
	if len(gpus) == 0 {
		return
	}
	doc.BeginList("gpus")
	for _, g := range gpus {
		doc.Begin("")
		doc.Str("id", g.ID)
		if g.Utilization != nil {
			doc.Num("utilization", *g.Utilization)
		}
		if g.MemUsedBytes != nil {
			doc.Int("mem_used_bytes", int64(*g.MemUsedBytes)) //nolint:gosec // no GPU has that much
		}
		if g.MemTotalBytes != nil {
			doc.Int("mem_total_bytes", int64(*g.MemTotalBytes)) //nolint:gosec // as above
		}
		doc.End()
	}
	doc.EndList()
}

// writePressure shows how long a container had to wait. Mesos has no fields for that either.
func writePressure(doc *document.Writer, all []isolator.Pressure) {
	if len(all) == 0 {
		return
	}
	doc.Begin("pressure")
	for _, name := range []string{"cpu", "memory", "io"} { // plugins don't get to choose the keys
		if i := slices.IndexFunc(all, func(p isolator.Pressure) bool { return p.Resource == name }); i >= 0 {
			doc.Begin(name)
			writeStall(doc, "some", all[i].Some)
			writeStall(doc, "full", all[i].Full)
			doc.End()
		}
	}
	doc.End()
}

func writeStall(doc *document.Writer, name string, s isolator.Stall) {
	doc.Begin(name)
	doc.Num("avg10", s.Avg10)
	doc.Num("avg60", s.Avg60)
	doc.Num("avg300", s.Avg300)
	doc.Num("total_secs", s.TotalSecs)
	doc.End()
}

func diskStatistics(volumes []isolator.VolumeUsage) (all []*mesos.DiskStatistics) {
	for _, v := range volumes {
		all = append(all, &mesos.DiskStatistics{
			Persistence: &mesos.Resource_DiskInfo_Persistence{Id: &v.PersistenceID}, LimitBytes: &v.LimitBytes, UsedBytes: v.UsedBytes,
		})
	}
	return all
}

// statistics converts a container's usage to a message.
func statistics(u isolator.Usage) *mesos.ResourceStatistics {
	return &mesos.ResourceStatistics{
		Timestamp: proto.Float64(float64(u.Timestamp.UnixMicro()) / 1e6),
		Processes: u.Processes, Threads: u.Threads,

		CpusUserTimeSecs: u.CPUsUserTimeSecs, CpusSystemTimeSecs: u.CPUsSystemTimeSecs,
		CpusLimit: u.CPUsLimit, CpusSoftLimit: u.CPUsSoftLimit,
		CpusNrPeriods: u.CPUsNrPeriods, CpusNrThrottled: u.CPUsNrThrottled,
		CpusThrottledTimeSecs: u.CPUsThrottledTimeSecs,

		MemTotalBytes: u.MemTotalBytes, MemTotalMemswBytes: u.MemTotalMemswBytes,
		MemKmemUsageBytes: u.MemKmemUsageBytes, MemKmemTcpUsageBytes: u.MemKmemTCPUsageBytes,
		MemLimitBytes: u.MemLimitBytes, MemSoftLimitBytes: u.MemSoftLimitBytes,
		MemFileBytes: u.MemFileBytes, MemAnonBytes: u.MemAnonBytes, MemCacheBytes: u.MemCacheBytes,
		MemRssBytes: u.MemRSSBytes, MemMappedFileBytes: u.MemMappedFileBytes, MemSwapBytes: u.MemSwapBytes,
		MemUnevictableBytes: u.MemUnevictableBytes, MemLowPressureCounter: u.MemLowPressureCounter,
		MemMediumPressureCounter: u.MemMediumPressureCounter, MemCriticalPressureCounter: u.MemCriticalPressureCounter,

		DiskLimitBytes: u.DiskLimitBytes, DiskUsedBytes: u.DiskUsedBytes, DiskStatistics: diskStatistics(u.Volumes),

		NetRxPackets: u.NetRxPackets, NetRxBytes: u.NetRxBytes, NetRxErrors: u.NetRxErrors, NetRxDropped: u.NetRxDropped,
		NetTxPackets: u.NetTxPackets, NetTxBytes: u.NetTxBytes, NetTxErrors: u.NetTxErrors, NetTxDropped: u.NetTxDropped,

		BlkioStatistics: blockIO(u.BlockIO), Perf: perf(u.Perf),
	}
}
