// Package posix is the containerizer for agents that don't run as root or don't run on Linux. A container is a process group
// below a mezzo-init. Nothing is isolated, and a process that tries hard can outlive its container. Without root, all
// commands run as the agent's user. The code is in the packages launcher and initclient.
package posix
