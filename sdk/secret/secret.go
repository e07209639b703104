// Package secret is the contract of secret plugins, which look up the secrets that tasks refer to.
//
// It imports only the standard library. Start a plugin with serve.Secret.
package secret

import "context"

// Resolver reads from a secret store. It must be safe for concurrent use.
type Resolver interface {
	// Resolve returns a secret's value. Any task can name any secret, so check the request's role or principal. If there is no
	// such secret, or the task may not have it, return an error with the code sdk.NotFound. The framework sees the error's text.
	Resolve(ctx context.Context, r ResolveRequest) ([]byte, error)
}

// TokenConsumer is a Resolver that signs in to its store as the task. The agent gets the task's identity token from the master, once
// for each launch, and passes it in ResolveRequest.Token. If the policies refuse the task that audience, the launch fails.
type TokenConsumer interface {
	// Audience returns the audience of the tokens that the store accepts, or "" if the plugin wants no tokens.
	Audience() string
}

// IdentityName is the name of the reference with which a task asks for an identity token. The key is the audience. The agent resolves
// such references itself, so plugins never see them.
const IdentityName = "mezzo:identity"

// MaxValue is the most bytes that a secret can have.
const MaxValue = 1 << 20
