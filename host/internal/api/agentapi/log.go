package agentapi

import (
	"net/http"
	"time"

	"github.com/mezzo-cluster/mezzo/host/internal/api/endpoint"
	"github.com/mezzo-cluster/mezzo/host/internal/auth"
	"github.com/mezzo-cluster/mezzo/sdk/mesos/v1/agent"
)

func (e *Endpoints) loggingLevel(_ *http.Request, _ auth.Principal, _ *agent.Call, r *agent.Response) error {
	r.GetLoggingLevel = &agent.Response_GetLoggingLevel{Level: new(e.About.Level.Verbosity())}
	return nil
}

func (e *Endpoints) setLoggingLevel(_ http.ResponseWriter, r *http.Request, who auth.Principal, c *agent.Call, _ endpoint.Media) error {
	set := c.GetSetLoggingLevel()
	return e.About.SetVerbosity(r, who, set.GetLevel(), time.Duration(set.GetDuration().GetNanoseconds()))
}
