package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/agent/durable"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/record"
	"github.com/mezzo-cluster/mezzo/host/internal/agent/runstore"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry"
	"github.com/mezzo-cluster/mezzo/host/internal/master/registry/raftstore"
	"github.com/mezzo-cluster/mezzo/internal/sys/trash"
)

// Aliases that let tests access the state that the daemons store.
//
//nolint:revive // the originals have the comments
type (
	RecordContents   = record.Contents
	RecordExecutor   = record.Executor
	RunStoreOptions  = runstore.Options
	RegistrySnapshot = registry.Snapshot
	RaftMember       = raftstore.Member
	RaftOptions      = raftstore.Options
	RaftPlan         = raftstore.Plan
)

// Aliases that let tests access the state that the daemons store.
const (
	RaftJoining = raftstore.Joining
)

// Aliases that let tests access the state that the daemons store.
var (
	OpenAgentDB        = durable.Open
	ReadRecords        = record.Read
	ReadOperation      = record.ReadOperation
	ReadReserved       = record.ReadReserved
	OpenRunStore       = runstore.Open
	EmptyTrash         = trash.Empty
	RemoveThroughTrash = trash.Remove
	OpenRaft           = raftstore.Open
)
