// Package handshake has the constants that a host and a plugin's process need before they are connected, and the limits
// of the contracts. docs/reference/wire.md describes the protocol. The package imports nothing.
package handshake

const (
	// CookieKey is the environment variable that tells a program that a host has started it as a plugin.
	CookieKey = "MEZZO_PLUGIN_MAGIC_COOKIE"
	// CookieValue is the variable's value. It isn't a secret. It only keeps people from starting plugins by hand.
	CookieValue = "6d657a7a6f2d706c7567696e-1f0c9b53a7e84c62"
	// ProtocolVersion is go-plugin's protocol version. It never changes. The version of a contract is part of its proto
	// package's name.
	ProtocolVersion = 1
	// PluginName is the only name in go-plugin's map of plugins. All services share one connection.
	PluginName = "mezzo"
	// WatchStdin is an environment variable. If it's 1, stdin is a pipe from the host, and its end means that the host
	// is gone.
	WatchStdin = "MEZZO_PLUGIN_WATCH_STDIN"
	// LogLevel is the environment variable with the lowest level to log: debug, info, warn or error.
	LogLevel = "MEZZO_PLUGIN_LOG_LEVEL"
	// HealthService is the plugin's service name in gRPC health checks.
	HealthService = "plugin"
)

// Limits that hosts and plugins must respect.
const (
	// MaxBatch is the maximum number of updates, answers, allocations or containers in a message.
	MaxBatch = 1000
	// MaxHandle is the maximum size of a handle's data, in bytes.
	MaxHandle = 64 << 10
	// MaxUnanswered is the maximum number of proposals that wait for an answer.
	MaxUnanswered = 10_000
	// MaxMessage is the maximum size of a message in either direction, in bytes.
	MaxMessage = 16 << 20
)
