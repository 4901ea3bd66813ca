#!/bin/sh
# What a node of the lab runs at boot.
mkdir -p /run/lab /usr/local/bin
crm links /usr/local/bin
exec crm crmd
