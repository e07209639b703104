package hosttest

import (
	"github.com/mezzo-cluster/mezzo/host/internal/link"
	"github.com/mezzo-cluster/mezzo/host/internal/link/linkv1"
)

// Aliases for the agent-to-master protocol, so that tests can act as agents.
//
//nolint:revive // the originals have the comments
type (
	LinkAgent                 = link.Agent
	LinkClient                = link.Client
	LinkDial                  = link.Dial
	TokenRequest              = link.TokenRequest
	Executor                  = linkv1.Executor
	ExecutorExited            = linkv1.ExecutorExited
	FrameworkMessage          = linkv1.FrameworkMessage
	Hello                     = linkv1.Hello
	Pong                      = linkv1.Pong
	Register                  = linkv1.Register
	ResourcesChanged          = linkv1.ResourcesChanged
	StatusUpdate              = linkv1.StatusUpdate
	Task                      = linkv1.Task
	ToAgent                   = linkv1.ToAgent
	ToAgent_Ping              = linkv1.ToAgent_Ping
	ToAgent_Registered        = linkv1.ToAgent_Registered
	ToMaster                  = linkv1.ToMaster
	ToMaster_ExecutorExited   = linkv1.ToMaster_ExecutorExited
	ToMaster_Hello            = linkv1.ToMaster_Hello
	ToMaster_Message          = linkv1.ToMaster_Message
	ToMaster_Pong             = linkv1.ToMaster_Pong
	ToMaster_Register         = linkv1.ToMaster_Register
	ToMaster_ResourcesChanged = linkv1.ToMaster_ResourcesChanged
	ToMaster_Update           = linkv1.ToMaster_Update
	Welcome                   = linkv1.Welcome
)

// Aliases for the agent-to-master protocol, so that tests can act as agents.
const (
	MaxFramework = linkv1.MaxFramework
	MaxMessage   = linkv1.MaxMessage
	MaxPrompt    = linkv1.MaxPrompt
)

// Aliases for the agent-to-master protocol, so that tests can act as agents.
var (
	ErrTokenRefused = link.ErrTokenRefused
	NewLinkClient   = link.NewClient
)
