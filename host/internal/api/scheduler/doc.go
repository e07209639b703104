// Package scheduler serves the master's scheduler API at /api/v1/scheduler. It validates and authorizes calls, passes
// them to the state machine, and sends the state machine's events to the frameworks' streams.
//
// It imports host/internal/master for its events and its published state, and host/internal/api/endpoint and host/internal/api/stream.
package scheduler
