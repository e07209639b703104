// Package api assembles the HTTP APIs of masters and agents: it connects each path to its handler and passes the
// handlers what they need. Serve runs them. The packages below it hold the endpoints:
//
//	endpoint   routing, limits, media types and replies, shared by all endpoints
//	change     authorizes what clients want to change, and passes it to the master's state machine
//	scheduler  the scheduler API and its event streams
//	masterapi  the master's operator API, and older endpoints such as /state
//	members    the masters of a cluster, and their registry
//	agentapi   the agent's endpoints, including the files in sandboxes
//	about      health, version, settings and metrics, which every daemon has
//
// Endpoints use the state machines through small interfaces (change.Master, agentapi.Agent, endpoint.Leadership).
// Reads use only published states, so they never delay a state machine.
package api
