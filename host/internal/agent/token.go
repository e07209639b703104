package agent

import (
	"errors"
)

// ExecutorOf returns the executor that a token speaks for. A token is valid until the executor's container has ended.
func (s *State) ExecutorOf(token string) (*Executor, error) {
	claims := PeekToken(token)
	if f := s.Framework(claims.Framework); f != nil {
		e := f.Executor(claims.Executor)
		if e != nil && e.State != ExecutorTerminated && e.Container == claims.Container && claims.Verify(token, e.tokenKey) {
			return e, nil
		}
	}
	return nil, errors.New("the token isn't that of an executor that runs on this agent")
}
