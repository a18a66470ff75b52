package event

// Sources of events that several parts of the agent record.
const (
	SourceMembership   = "membership"
	SourceCertificates = "certificates"
)

// ResultOf returns the Result of an event about an action that has returned err.
func ResultOf(err error) string {
	if err != nil {
		return err.Error()
	}
	return "ok"
}
