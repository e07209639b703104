// Package taskinfo finds the networks, the secrets and the amounts of resources in a task's description. Masters and
// agents share it, so that they always agree. It imports only the wire types and the isolators' plain types.
package taskinfo
