package master

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
	"github.com/mezzo-cluster/mezzo/internal/conversion"
	"github.com/mezzo-cluster/mezzo/internal/encoding/protofield"
	mesos "github.com/mezzo-cluster/mezzo/sdk/mesos/v1"
	"github.com/mezzo-cluster/mezzo/sdk/resource"
	"github.com/mezzo-cluster/mezzo/sdk/resource/wire"
)

// Agents send descriptions of themselves, of frameworks and of tasks in encoded form. They are decoded and checked
// here, on the goroutine of the agent's connection, so that the state machine doesn't spend time on it.

// AgentMessage is any message from an agent except Hello. ReadAgentMessage returns it.
type AgentMessage struct {
	Conn ConnID
	// Epoch is the epoch in which the connection was accepted. The master drops messages from other epochs than its
	// own.
	Epoch uint64
	// Msg is kept by the master and must not be modified afterwards.
	Msg *linkv1.ToMaster

	report *report           // the content of a Register message
	status *mesos.TaskStatus // the content of an Update message
	total  *newTotal         // the content of a ResourcesChanged message
	// invalid is the reason why the message can't be used, or nil.
	invalid error
	// size estimates how much memory the message takes.
	size int
}

// Size estimates how much memory the message takes.
func (ev AgentMessage) Size() int { return ev.size }

func (ev AgentMessage) subject(m *Master) subject { return m.agentOf(ev.Conn) }
func (ev AgentMessage) handle(m *Master) {
	if c := m.conns[ev.Conn]; c != nil && c.waiting > 0 {
		m.countWaiting(c, -min(ev.size, c.waiting)) // messages are handled in order, so this one has waited
	}
	m.agentMessage(ev)
}
func (ev AgentMessage) name() string {
	return "agent_" + strings.ToLower(strings.TrimPrefix(fmt.Sprintf("%T", ev.Msg.GetBody()), "*linkv1.ToMaster_"))
}

// ReadAgentMessage decodes and checks a message from an agent. The master refuses invalid messages when it handles the
// event.
func ReadAgentMessage(conn ConnID, epoch uint64, msg *linkv1.ToMaster) AgentMessage {
	ev := AgentMessage{Conn: conn, Epoch: epoch, Msg: msg, size: messageOverhead + proto.Size(msg)}
	switch body := msg.GetBody().(type) {
	case *linkv1.ToMaster_Register:
		ev.report, ev.invalid = readReport(body.Register)
		if ev.size += partOverhead * partsOf(body.Register); ev.report != nil {
			ev.size += ev.report.size
		}
	case *linkv1.ToMaster_Update:
		var parts int
		ev.status, parts, ev.invalid = decodeStatus(body.Update.GetStatus())
		ev.size += len(body.Update.GetStatus()) + partOverhead*max(0, parts-usualParts)
		if ev.invalid == nil && len(body.Update.GetUuid()) != 16 {
			ev.invalid = errors.New("the update has no UUID")
		}
	case *linkv1.ToMaster_ResourcesChanged:
		ev.total, ev.invalid = readNewTotal(body.ResourcesChanged)
		changed := body.ResourcesChanged
		if ev.size += partOverhead * (len(changed.GetResources()) + len(changed.GetAdded()) + len(changed.GetProviderInfos())); ev.total != nil {
			ev.size += decodedSize(ev.total.all) + decodedSize(ev.total.added) + ev.total.providersSize
		}
	}
	return ev
}

// partsOf counts the items in the lists of a chunk.
func partsOf(chunk *linkv1.Register) int {
	parts := len(chunk.GetAgentCapabilities()) + len(chunk.GetTotalResources()) + len(chunk.GetFrameworkInfos()) +
		len(chunk.GetTasks()) + len(chunk.GetExecutors()) + 2*len(chunk.GetOperations())
	for _, t := range chunk.GetTasks() {
		parts += len(t.GetStatuses())
	}
	return parts
}

// maxTotal limits the size of an agent's resources, in bytes: those of the machine, and twice the dynamic reservations,
// because what they leave can be in more pieces than before.
const maxTotal = linkv1.MaxDescription + 2*maxReserved

func readTotal(encoded [][]byte) (resource.Resources, error) {
	all, size := make([]*mesos.Resource, len(encoded)), 0
	for i, data := range encoded {
		if size += len(data); size > maxTotal {
			return resource.Resources{}, fmt.Errorf("the resources have more than %d bytes, but offers have no room for more", maxTotal)
		}
		all[i] = &mesos.Resource{}
		if err := decodeReported(data, all[i]); err != nil {
			return resource.Resources{}, err
		}
	}
	total, err := wire.FromMesos(all)
	return total.Unallocate(), cmp.Or(err, checkTotal(total))
}

// checkTotal returns an error if it would take too long to calculate with an agent's resources.
func checkTotal(total resource.Resources) error {
	if total.Size() > maxTotal+maxReserved {
		return errors.New("the resources have too many ranges, items or labels")
	}
	return conversion.CheckUnique(total.Shared())
}

// report is one chunk of an agent's registration, or all of them together.
type report struct {
	// The description of the agent is only in the first chunk.
	info       *mesos.AgentInfo
	resources  resource.Resources
	attributes []resource.Attribute
	caps       []mesos.AgentInfo_Capability_Type

	totals    uint64 // the number of its total
	described int    // its descriptionSize

	frameworks []*reportedFramework
	tasks      []*reportedTask
	executors  []reportedExecutor
	operations []*reportedOperation
	// malformed counts the frameworks, tasks and operations that were left out because they are malformed.
	malformed int
	// size estimates how much memory the master needs for all of it.
	size int
	// excess is the part of size that is for unusually large resources of tasks and executors; see excessOf.
	excess int
}

// maxExcess limits the excess of one chunk, which is decoded before the master knows whether there is room. It's more than an
// agent needs.
const maxExcess = 8 << 20

// reportedFramework is a framework that has tasks on an agent.
type reportedFramework struct {
	// info has only the id, the principal and the failover timeout. Decoded, the rest can take fifty times its length.
	info    *mesos.FrameworkInfo
	encoded []byte
	size    int // how much it adds to the report's size
	// brief is a shorter version to use if room is short. It is nil if size is at most briefSize.
	brief *reportedFramework
}

// reportedTask is a task that an agent has.
type reportedTask struct {
	taskRef
	agent     string // according to the TaskInfo
	encoded   []byte // the TaskInfo
	proof     []byte
	proven    bool // a master has launched it on this agent
	resources resource.Resources
	state     mesos.TaskState
	statuses  []byte // as in Task
	// sameStatuses is set instead if the master has them already.
	sameStatuses bool
	size         int // how much it adds to the report's size
	// updateState and updateUUID are those of the oldest update that awaits acknowledgement. If there is none, the
	// UUID is nil.
	updateState mesos.TaskState
	updateUUID  []byte
}

// uses returns the task's resources, or none if it has ended.
func (t *reportedTask) uses() resource.Resources {
	if Terminal(t.state) {
		return resource.Resources{}
	}
	return t.resources
}

func readReport(chunk *linkv1.Register) (*report, error) {
	r := &report{}
	if len(chunk.GetAgentInfo()) > 0 {
		if err := r.readAgent(chunk); err != nil {
			return nil, err
		}
	}
	for _, data := range chunk.GetFrameworkInfos() {
		rf := decodeFramework(data)
		if rf == nil {
			r.malformed++
			continue
		}
		r.frameworks, r.size = append(r.frameworks, rf), r.size+rf.size
	}
	var s skimmer
	for _, lt := range chunk.GetTasks() {
		t, err := readTask(&s, lt)
		if err != nil {
			r.malformed++
			continue
		}
		r.tasks = append(r.tasks, t)
		r.size += t.size
		if err := r.addExcess(t.resources); err != nil {
			return nil, err
		}
	}
	if err := r.readExecutors(chunk.GetExecutors()); err != nil {
		return nil, err
	}
	return r, r.readOperations(chunk.GetOperations())
}

func (r *report) addExcess(used resource.Resources) error {
	if r.excess += excessOf(used); r.excess > maxExcess {
		return errors.New("the tasks and executors in one message have too many resources")
	}
	return nil
}

// readOperations adds the operations that an agent reports. Each is decoded to check it, so their parts count, too.
func (r *report) readOperations(all []*linkv1.Operation) error {
	total := 0
	for _, lo := range all {
		parts, _ := protofield.Check(lo.GetInfo(), (*mesos.Offer_Operation)(nil).ProtoReflect().Descriptor()) // readOperation checks it
		if total += parts; total > linkv1.MaxParts {
			return fmt.Errorf("the operations in one message have more than %d parts", linkv1.MaxParts)
		}
		o, err := readOperation(lo)
		if err != nil {
			r.malformed++
			continue
		}
		r.operations = append(r.operations, o)
		o.size = reportedOperationSize(lo, parts)
		r.size += o.size
	}
	return nil
}

func (r *report) readAgent(chunk *linkv1.Register) error {
	if n := len(chunk.GetAgentInfo()); n > linkv1.MaxDescription {
		return fmt.Errorf("the agent's description has %d bytes, but offers have room for only %d", n, linkv1.MaxDescription)
	}
	r.info = &mesos.AgentInfo{}
	parts, err := decodeCounted(chunk.GetAgentInfo(), r.info)
	if err != nil {
		return fmt.Errorf("the agent's description is malformed: %w", err)
	}
	resources, err := wire.FromMesos(r.info.GetResources())
	if err = cmp.Or(err, checkTotal(resources)); err != nil {
		return fmt.Errorf("the agent's resources are invalid: %w", err)
	}
	r.resources, r.totals = resources.Unallocate(), chunk.GetTotalNumber()
	if len(chunk.GetTotalResources()) > 0 {
		if r.resources, err = readTotal(chunk.GetTotalResources()); err != nil {
			return fmt.Errorf("the agent's total is invalid: %w", err)
		}
	}
	r.described = descriptionSize(chunk.GetAgentInfo(), parts)
	r.size = r.described + totalSize(r.resources)
	if r.attributes, err = wire.AttributesFromMesos(r.info.GetAttributes()); err != nil {
		return fmt.Errorf("the agent's attributes are invalid: %w", err)
	}
	if err := r.checkLengths(chunk); err != nil {
		return err
	}
	if id := r.info.GetId().GetValue(); id != "" {
		if err := validateID(id); err != nil {
			return fmt.Errorf("the agent's id is invalid: %w", err)
		}
	}
	for _, data := range chunk.GetAgentCapabilities() {
		capability := &mesos.AgentInfo_Capability{}
		if proto.Unmarshal(data, capability) == nil {
			r.caps = append(r.caps, capability.GetType())
		}
	}
	return nil
}

// Limits for parts of an agent's description, in bytes. The master and the allocator keep names even when an agent is
// gone, and compare attributes with the regular expressions of frameworks.
const (
	maxAgentName         = 255
	maxAttributeText     = 1024
	maxAgentCapabilities = 100
)

func (r *report) checkLengths(chunk *linkv1.Register) error {
	for _, name := range []struct{ what, text string }{
		{"hostname", r.info.GetHostname()}, {"version", chunk.GetVersion()}, {"address", chunk.GetHttpAddress()}, {"task user", chunk.GetTaskUser()},
	} {
		if len(name.text) > maxAgentName {
			return fmt.Errorf("the agent's %s has %d bytes, but the limit is %d", name.what, len(name.text), maxAgentName)
		}
	}
	for _, a := range r.attributes {
		if len(a.Text) > maxAttributeText {
			return fmt.Errorf("the agent's attribute %q has %d bytes, but the limit is %d", a.Name, len(a.Text), maxAttributeText)
		}
	}
	if n := len(chunk.GetAgentCapabilities()); n > maxAgentCapabilities {
		return fmt.Errorf("the agent has %d capabilities, but the limit is %d", n, maxAgentCapabilities)
	}
	return nil
}

func readTask(s *skimmer, lt *linkv1.Task) (*reportedTask, error) {
	if err := s.skim(lt.GetTaskInfo()); err != nil {
		return nil, err
	}
	t := &reportedTask{
		taskRef: taskRef{lt.GetFrameworkId(), s.task}, agent: s.agent,
		encoded: lt.GetTaskInfo(), state: stateOf(lt.GetLatestState()),
	}
	if len(lt.GetProof()) == proofSize && len(t.agent) <= maxIDLength {
		t.proof = lt.GetProof()
	} else {
		t.agent = "" // it's only needed for the proof
	}
	if err := errors.Join(validateID(t.framework), validateID(t.task)); err != nil {
		return nil, err
	}
	t.resources = s.resources
	t.size = reportedSize(t.encoded, t.resources)
	kept := Task{ID: t.task}
	for _, data := range lastFew(lt.GetStatuses()) {
		kept.appendReported(data)
	}
	t.statuses = kept.statuses
	if len(lt.GetStatusUpdateUuid()) == 16 {
		t.updateState, t.updateUUID = stateOf(lt.GetStatusUpdateState()), lt.GetStatusUpdateUuid()
	}
	return t, nil
}

// readUsed converts what a task or an executor uses according to its agent. Malformed resources count as none. Without a
// valid role, which allocators need, they count for the default role: they are in use all the same.
func readUsed(in []*mesos.Resource) resource.Resources {
	r, _ := wire.FromMesos(in)
	for _, role := range r.AllocationRoles() {
		if resource.ValidateRole(role) != nil {
			return r.Allocate(resource.DefaultRole)
		}
	}
	return r
}

// lastFew returns the latest of a task's statuses. There is no room for more.
func lastFew(statuses [][]byte) [][]byte { return statuses[max(0, len(statuses)-maxReportedStatuses):] }

// Limits for the statuses that agents send.
const (
	maxReportedStatuses = 16
	maxStatusParts      = 10_000
)

func decodeStatus(data []byte) (s *mesos.TaskStatus, parts int, err error) {
	s = &mesos.TaskStatus{}
	if parts, err = protofield.Count(maxStatusParts, data, s.ProtoReflect().Descriptor()); err != nil {
		return nil, 0, err
	}
	return s, parts, proto.Unmarshal(data, s)
}

// add appends the next chunk.
func (r *report) add(next *report) {
	r.frameworks = append(r.frameworks, next.frameworks...)
	r.tasks = append(r.tasks, next.tasks...)
	r.executors = append(r.executors, next.executors...)
	r.operations = append(r.operations, next.operations...)
	r.malformed += next.malformed
	r.size += next.size
}

// decodeReported decodes an agent's description of itself, a framework or a task, or a task's status. All text must be
// UTF-8. Otherwise, the master couldn't ask plugins about it, and a single bad name would keep everybody from listing
// frameworks.
func decodeReported(data []byte, into proto.Message) error {
	_, err := decodeCounted(data, into)
	return err
}

// decodeCounted is like decodeReported, and also returns the number of parts.
func decodeCounted(data []byte, into proto.Message) (parts int, err error) {
	if parts, err = protofield.Count(linkv1.MaxParts, data, into.ProtoReflect().Descriptor()); err != nil {
		return 0, err
	}
	if err := proto.Unmarshal(data, into); err != nil {
		return 0, err
	}
	return parts, proto.CheckInitialized(into) // Unmarshal misses required fields in some maps and oneofs
}
