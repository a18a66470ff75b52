package apiclient

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Error is an error response.
type Error struct {
	Code    int // the HTTP status
	Message string
	After   time.Duration // how long to wait, if the server asks for the same request again
}

func (e *Error) Error() string {
	return fmt.Sprintf("the API server answered %d: %s", e.Code, e.Message)
}

// Is reports whether err is a response with one of the HTTP statuses.
func Is(err error, codes ...int) bool {
	var e *Error
	return errors.As(err, &e) && slices.Contains(codes, e.Code)
}

// Ignore returns nil for a response with one of the HTTP statuses, and otherwise err.
func Ignore(err error, codes ...int) error {
	if Is(err, codes...) {
		return nil
	}
	return err
}

// translate turns an error of client-go into an Error, or into the connection's error without
// the URL.
func translate(err error) error {
	var response *apierrors.StatusError
	var connection *url.Error
	switch {
	case errors.As(err, &response):
		return errorOf(response.Status())
	case errors.As(err, &connection):
		return connection.Err
	}
	return err
}

func errorOf(s metav1.Status) *Error {
	e := &Error{Code: int(s.Code), Message: s.Message}
	if s.Details == nil {
		return e
	}
	e.After = time.Duration(s.Details.RetryAfterSeconds) * time.Second
	for _, cause := range s.Details.Causes {
		if cause.Type == "DisruptionBudget" { // only the cause names it
			e.Message += " " + cause.Message
		}
		// The response was text and not a Status, so the message is only client-go's guess.
		if cause.Type == metav1.CauseTypeUnexpectedServerResponse && cause.Message != "" && cause.Message != "unknown" {
			e.Message = fmt.Sprintf("%.200q", cause.Message)
		}
	}
	return e
}
