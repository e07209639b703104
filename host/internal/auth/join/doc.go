// Package join lets an agent trade an expiring token for a certificate of its own, and renew that certificate.
//
// The masters share a secret, the join key, and store nothing. From the key, each derives the same two things: a key that signs
// tokens, and a CA that signs the certificates of agents. That CA is unrelated to the cluster's, and only the masters' listener for agents
// trusts it. So its certificates can't pass as a master's or a client's, and the cluster CA's key can stay off the masters.
//
// An agent's name is a hash of its public key. The agent can't choose it, and keeps it for as long as it keeps the key.
//
// A token contains the cluster's CAs, so the agent verifies a master before it sends anything.
//
// Machines can also enroll, with a token from `mezzo cluster token`. The masters keep those tokens in a shared document, so they can count
// uses. An enrolled agent gets the same kind of certificate, and stores no token. A new master also gets the cluster key, and a
// certificate from the cluster's CA. Registrar is the masters' side of that, and package bootstrap the machine's.
//
// The package may import package auth for the audit log, but not the API, the configuration or the daemons.
package join
