// Package restart owns the question "may this component go down now?".
package restart
