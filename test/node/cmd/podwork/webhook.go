package main

import (
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"strings"
)

func webhook(address, dir string, stop <-chan os.Signal) error {
	return until(stop, func() error {
		return http.ListenAndServeTLS(address, filepath.Join(dir, "tls.crt"), filepath.Join(dir, "tls.key"), http.HandlerFunc(admit))
	})
}

// admit answers an AdmissionReview.
func admit(w http.ResponseWriter, r *http.Request) {
	var review struct{ Request struct{ UID, Name string } }
	if err := json.NewDecoder(r.Body).Decode(&review); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	type object = map[string]any
	response := object{"uid": review.Request.UID, "allowed": true}
	if strings.HasPrefix(review.Request.Name, "refused") {
		pod, _ := os.Hostname()
		response["allowed"], response["status"] = false, object{"message": "podwork refuses it, in " + pod}
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(object{"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response})
}
