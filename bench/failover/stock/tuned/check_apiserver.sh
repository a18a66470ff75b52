#!/bin/sh
exec curl -sf --max-time 1 -o /dev/null http://127.0.0.1:8404/ready
