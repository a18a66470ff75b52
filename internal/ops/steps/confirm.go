package steps

import "fmt"

// Confirm asks the user a question before a command destroys something. A dry run does not ask.
type Confirm func(question string) (yes bool, err error)

// Ask formats the question and asks it. A nil Confirm answers yes, and an error is never a yes.
func (c Confirm) Ask(format string, args ...any) (yes bool, err error) {
	if c == nil {
		return true, nil
	}
	yes, err = c(fmt.Sprintf(format, args...))
	return yes && err == nil, err
}
