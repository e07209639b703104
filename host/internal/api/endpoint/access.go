package endpoint

import (
	"errors"
	"net/http"

	"github.com/mezzo-cluster/mezzo/host/internal/auth"
)

// AccessError converts an error of host/internal/auth to a response: 403 if the request was denied, and 503 with Retry-After
// if the authorizer didn't answer. It returns other errors unchanged.
func AccessError(err error) error {
	if denied, ok := errors.AsType[*auth.DeniedError](err); ok {
		return Errorf(http.StatusForbidden, "%s", denied.Error())
	}
	if down, ok := errors.AsType[*auth.UnavailableError](err); ok {
		return Unavailable(auth.RetryAfter, "%s", down.Error())
	}
	return err
}

// IsForbidden reports whether an error is a 403.
func IsForbidden(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == http.StatusForbidden
}
