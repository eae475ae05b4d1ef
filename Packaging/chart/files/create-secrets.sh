#!/bin/sh -e
# Arguments: the namespace, and SECRET=USER for each password, or SECRET= for the key.
# The API server refuses to create a Secret that exists, so this never replaces one.
namespace=$1
shift
host=$KUBERNETES_SERVICE_HOST
case $host in *:*) check=ip ;; *[a-z]*) check=hostname ;; *) check=ip ;; esac
for argument; do
  secret=${argument%%=*} user=${argument#*=}
  if [ -n "$user" ]; then
    password=$(openssl rand -hex 16)
    items="\"stringData\": {\"username\": \"$user\", \"password\": \"$password\"}"
  else
    cd "$(mktemp -d -p /run/scratch)"
    raftnode key new cluster.key >/dev/null
    raftnode key authority cluster.key >ca.pem
    items="\"data\": {\"cluster.key\": \"$(base64 -w0 cluster.key)\", \"ca.pem\": \"$(base64 -w0 ca.pem)\"}"
  fi
  body="{\"metadata\": {\"name\": \"$secret\"}, $items}"
  # The image has no HTTP client. Only the status line is kept, because the reply repeats the Secret.
  status=$({
    printf '%s\r\n' "POST /api/v1/namespaces/$namespace/secrets HTTP/1.1" "Host: kubernetes" "Connection: close" \
      "Authorization: Bearer $(cat /run/api/token)" "Content-Type: application/json" "Content-Length: ${#body}" ""
    printf %s "$body"
  } | timeout 60 openssl s_client -quiet -verify_quiet -verify_return_error -CAfile /run/api/ca.crt "-verify_$check" "$host" \
    -connect "[$host]:$KUBERNETES_SERVICE_PORT" | sed -n 1p)
  case $status in
    *" 201 "*) echo "Created the Secret $secret." ;;
    *" 409 "*) echo "Kept the Secret $secret." ;;
    *) echo "The Secret $secret cannot be created: $status" && exit 1 ;;
  esac
done
