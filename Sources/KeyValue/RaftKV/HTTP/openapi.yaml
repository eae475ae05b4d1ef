openapi: 3.1.0
info:
  title: raftnode keys
  version: "1"
  description: |
    The keys of a raftnode cluster, at any of its nodes. Each request is one of the JSON protocol, with its logins,
    permissions, limits and errors. An unknown or repeated parameter is an error.

    Keys, fields and namespaces are bytes, with percent-encoding. In a JSON body, bytes that aren't UTF-8 come as
    Base64, in a member whose name ends in `_base64`.
servers: [{url: /}]
security: [{}, {basic: []}]
paths:
  /v1/keys:
    get:
      operationId: listKeys
      summary: List keys in byte order, one page at a time
      parameters:
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/prefix"
        - name: delimiter
          in: query
          description: >
            ASCII characters, such as `/` or `/:`. Keys that have one of them after the prefix are listed once,
            up to and including it, in `prefixes`.
          schema: {type: string, pattern: '^[\x00-\x7F]*$'}
        - name: match
          in: query
          description: A pattern as for `SCAN`. Keys that don't match it are left out, but count toward `limit`.
          schema: {type: string}
        - {name: values, in: query, schema: {type: boolean, default: false}}
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A page. It may be empty, and still have a cursor.
          content: {application/json: {schema: {$ref: "#/components/schemas/KeyPage"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/keys/{key}:
    parameters:
      - $ref: "#/components/parameters/key"
      - $ref: "#/components/parameters/keyInQuery"
      - $ref: "#/components/parameters/namespace"
      - $ref: "#/components/parameters/ifMatch"
      - $ref: "#/components/parameters/ifNoneMatch"
    get:
      operationId: getKey
      summary: Read a value
      parameters:
        - {name: at, in: query, description: A former moment., schema: {$ref: "#/components/schemas/Moment"}}
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A string as its bytes. A document or a collection as JSON.
          headers:
            ETag: {$ref: "#/components/headers/ETag"}
            Raftnode-TTL: {description: "The remaining seconds, if the key expires.", schema: {type: number}}
            Raftnode-Age: {description: "The age of a stale read in milliseconds, if known.", schema: {type: integer}}
          content: {text/plain: {}, application/octet-stream: {}, application/json: {schema: {}}}
        "304":
          description: The key has a version of `If-None-Match`.
          headers: {ETag: {$ref: "#/components/headers/ETag"}}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putKey
      summary: Replace a value
      parameters:
        - name: ttl
          in: query
          description: The lifetime in seconds, or `keep` for the remaining one. Without it, the key doesn't expire.
          schema: {oneOf: [{$ref: "#/components/schemas/Seconds"}, {const: keep}]}
      requestBody:
        description: JSON is stored as a document. A body of any other type is stored as a string.
        content: {application/json: {schema: {}}, text/plain: {}, application/octet-stream: {}}
      responses:
        "201": {$ref: "#/components/responses/Written"}
        "204": {$ref: "#/components/responses/Written"}
        default: {$ref: "#/components/responses/Error"}
    patch:
      operationId: mergeKey
      summary: Apply a merge patch (RFC 7386) to a document, which keeps its lifetime
      parameters:
        - {name: path, in: query, description: The part to patch., schema: {type: string, default: $}}
      requestBody:
        required: true
        content: {application/merge-patch+json: {schema: {}}, application/json: {schema: {}}}
      responses:
        "201": {$ref: "#/components/responses/Written"}
        "204": {$ref: "#/components/responses/Written"}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteKey
      summary: Delete a key of any type
      responses:
        "204": {description: The key is absent.}
        default: {$ref: "#/components/responses/Error"}
  /v1/members/{key}:
    get:
      operationId: listMembers
      summary: Read the type, size and lifetime of a key, and one page of its contents
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keyInQuery"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200":
          description: A page. It may be empty, and still have a cursor.
          content: {application/json: {schema: {$ref: "#/components/schemas/MemberPage"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/fields/{key}:
    description: One field of a hash. Conditions refer to the version of the whole key.
    parameters:
      - $ref: "#/components/parameters/key"
      - $ref: "#/components/parameters/keyInQuery"
      - {name: field, in: query, required: true, schema: {type: string}}
      - $ref: "#/components/parameters/namespace"
      - $ref: "#/components/parameters/ifMatch"
      - $ref: "#/components/parameters/ifNoneMatch"
    get:
      operationId: getField
      summary: Read the bytes of a field, without conditions
      responses:
        "200": {description: The value., content: {text/plain: {}, application/octet-stream: {}}}
        default: {$ref: "#/components/responses/Error"}
    put:
      operationId: putField
      summary: Set a field to the bytes of the body
      requestBody: {content: {text/plain: {}, application/octet-stream: {}}}
      responses:
        "204": {description: The field is set.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: deleteField
      summary: Delete a field, and the key with its last one
      responses:
        "204": {description: The field is absent.}
        default: {$ref: "#/components/responses/Error"}
  /v1/ttl/{key}:
    parameters:
      - $ref: "#/components/parameters/key"
      - $ref: "#/components/parameters/keyInQuery"
      - $ref: "#/components/parameters/namespace"
      - $ref: "#/components/parameters/ifMatch"
      - $ref: "#/components/parameters/ifNoneMatch"
    put:
      operationId: setLifetime
      summary: Set the lifetime of a key of any type
      parameters: [{name: ttl, in: query, required: true, schema: {$ref: "#/components/schemas/Seconds"}}]
      responses:
        "204": {description: The lifetime is set.}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: removeLifetime
      summary: Keep a key from expiring
      responses:
        "204": {description: "The key has no lifetime, or is absent."}
        default: {$ref: "#/components/responses/Error"}
  /v1/history/{key}:
    parameters:
      - $ref: "#/components/parameters/key"
      - $ref: "#/components/parameters/keyInQuery"
      - $ref: "#/components/parameters/namespace"
    get:
      operationId: listVersions
      summary: List the kept versions of a key, oldest first
      parameters: [$ref: "#/components/parameters/cursor"]
      responses:
        "200":
          description: A page of versions.
          content: {application/json: {schema: {$ref: "#/components/schemas/History"}}}
        default: {$ref: "#/components/responses/Error"}
    delete:
      operationId: eraseVersions
      summary: Remove all versions but the current one
      responses:
        "200": {$ref: "#/components/responses/VersionsChanged"}
        default: {$ref: "#/components/responses/Error"}
  /v1/diff/{key}:
    get:
      operationId: diffKey
      summary: Compare a key at two moments
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keyInQuery"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/diffFrom"
        - $ref: "#/components/parameters/diffTo"
      responses:
        "200": {$ref: "#/components/responses/Diff"}
        default: {$ref: "#/components/responses/Error"}
  /v1/diff:
    get:
      operationId: diffPrefix
      summary: Compare the keys with a prefix at two moments
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/diffFrom"
        - $ref: "#/components/parameters/diffTo"
        - $ref: "#/components/parameters/cursor"
      responses:
        "200": {$ref: "#/components/responses/Diff"}
        default: {$ref: "#/components/responses/Error"}
  /v1/revert/{key}:
    post:
      operationId: revertKey
      summary: Give a key the value of a former moment
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keyInQuery"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/revertTo"
        - $ref: "#/components/parameters/ifUnchangedSince"
      responses:
        "200": {$ref: "#/components/responses/VersionsChanged"}
        default: {$ref: "#/components/responses/Error"}
  /v1/revert:
    post:
      operationId: revertPrefix
      summary: Give all keys with a prefix the values of a former moment, in one write
      parameters:
        - {name: prefix, in: query, required: true, schema: {type: string}}
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/revertTo"
        - $ref: "#/components/parameters/ifUnchangedSince"
      responses:
        "200": {$ref: "#/components/responses/VersionsChanged"}
        default: {$ref: "#/components/responses/Error"}
  /v1/watch/{key}:
    get:
      operationId: watchKey
      summary: Follow the changes of a key
      parameters:
        - $ref: "#/components/parameters/key"
        - $ref: "#/components/parameters/keyInQuery"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/watchFrom"
        - $ref: "#/components/parameters/watchValues"
        - $ref: "#/components/parameters/lastEventID"
      responses:
        "200": {$ref: "#/components/responses/Events"}
        default: {$ref: "#/components/responses/Error"}
  /v1/watch:
    get:
      operationId: watchPrefix
      summary: Follow the changes of the keys with a prefix
      parameters:
        - $ref: "#/components/parameters/prefix"
        - $ref: "#/components/parameters/namespace"
        - $ref: "#/components/parameters/watchFrom"
        - $ref: "#/components/parameters/watchValues"
        - $ref: "#/components/parameters/lastEventID"
      responses:
        "200": {$ref: "#/components/responses/Events"}
        default: {$ref: "#/components/responses/Error"}
  /v1/namespaces:
    get:
      operationId: listNamespaces
      summary: List the namespaces that have keys
      parameters:
        - $ref: "#/components/parameters/limit"
        - $ref: "#/components/parameters/cursor"
        - $ref: "#/components/parameters/consistency"
      responses:
        "200":
          description: A page of names.
          content: {application/json: {schema: {$ref: "#/components/schemas/NamespacePage"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/openapi.yaml:
    get:
      operationId: describe
      summary: Read this description
      responses:
        "200": {description: The description., content: {application/yaml: {}}}
        default: {$ref: "#/components/responses/Error"}
components:
  securitySchemes:
    basic: {type: http, scheme: basic}
  headers:
    ETag: {description: The version of the key., required: true, schema: {type: string, pattern: '^"[0-9]+"$'}}
  parameters:
    key: {name: key, in: path, required: true, description: It may contain slashes., schema: {type: string}}
    keyInQuery:
      name: key
      in: query
      description: The key, if the path ends before it. Clients can't put the keys `.` and `..`, or the empty one, into a path.
      schema: {type: string}
    namespace:
      name: namespace
      in: query
      description: For an owner, the default is its own namespace.
      schema: {type: string, default: default}
    prefix: {name: prefix, in: query, schema: {type: string, default: ""}}
    limit: {name: limit, in: query, description: More than 1000 counts as 1000., schema: {type: integer, minimum: 1, default: 100}}
    cursor: {name: cursor, in: query, description: From the previous page., schema: {type: string}}
    consistency: {name: consistency, in: query, schema: {enum: [linearizable, lease, stale], default: linearizable}}
    ifMatch: {name: If-Match, in: header, description: "ETags, or `*` for any existing key.", schema: {type: string}}
    ifNoneMatch: {name: If-None-Match, in: header, description: "ETags, or `*` for an absent key.", schema: {type: string}}
    diffFrom: {name: from, in: query, required: true, schema: {$ref: "#/components/schemas/Moment"}}
    diffTo: {name: to, in: query, description: "By default, now.", schema: {$ref: "#/components/schemas/Moment"}}
    revertTo: {name: to, in: query, required: true, schema: {$ref: "#/components/schemas/Moment"}}
    ifUnchangedSince:
      name: if_unchanged_since
      in: query
      description: The `revision` of a diff or a history. A later change makes the revert fail with 412.
      schema: {$ref: "#/components/schemas/Revision"}
    watchFrom:
      name: from
      in: query
      description: The first revision, such as one more than the `index` of a page. By default, the next one.
      schema: {$ref: "#/components/schemas/Revision"}
    watchValues:
      name: values
      in: query
      description: If false, an event has the `kind` of a value instead of the value.
      schema: {type: boolean, default: true}
    lastEventID: {name: Last-Event-ID, in: header, description: Resumes after this event., schema: {type: string}}
  responses:
    Written:
      description: The value is stored. The status is 201 if a condition has shown that the key is new.
      headers: {ETag: {$ref: "#/components/headers/ETag"}}
    VersionsChanged:
      description: The numbers of keys or versions.
      content:
        application/json:
          schema:
            type: object
            required: [type, data, revision]
            properties:
              type: {enum: [revert, erase_versions]}
              data: {const: true}
              reverted: {type: integer}
              skipped: {type: integer}
              erased: {type: integer}
              revision: {$ref: "#/components/schemas/Revision"}
    Diff:
      description: The keys that differ.
      content: {application/json: {schema: {$ref: "#/components/schemas/Diff"}}}
    Events:
      description: >
        Server-sent events, whose data is a line of the JSON protocol. The first is named `watch`. A change has no name,
        and is an Event. `progress` only moves the ID. `end` has an Error, and is the last.
      content: {text/event-stream: {}}
    Error:
      description: >
        400 invalid, 401 no login, 403 no permission or another site, 404 absent, 405 method, 409 the value or the namespace
        doesn't allow it, 410 no longer kept, 412 condition, 413 too large, 415 media type, 503 not executed and worth a retry,
        504 the outcome is unknown, 507 the data is full. Malformed HTTP and a refused connection get plain text.
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}, text/plain: {}}
  schemas:
    Revision: {type: integer, minimum: 0}
    Seconds: {type: number, minimum: 0.001, maximum: 3155760000}
    Moment: {oneOf: [{$ref: "#/components/schemas/Revision"}, {type: string, format: date-time}]}
    Cursor: {description: Null on the last page., type: [string, "null"]}
    Age: {description: Only for a stale read; in milliseconds., type: [integer, "null"]}
    Kind: {enum: [string, json, hash, list, set, sorted_set, stream, bloom_filter]}
    Name: {oneOf: [{type: [string, "null"]}, {type: object, required: [base64], properties: {base64: {type: string}}}]}
    Key:
      type: object
      properties: {key: {type: string}, key_base64: {type: string}}
      oneOf: [{required: [key]}, {required: [key_base64]}]
    Value:
      description: The `kind` stands for a value that is left out, or that JSON can't hold.
      type: object
      properties: {value: {}, value_base64: {type: string}, kind: {$ref: "#/components/schemas/Kind"}}
    KeyPage:
      type: object
      required: [type, data, prefixes, cursor, index]
      properties:
        type: {const: scan}
        data:
          type: array
          items:
            allOf: [{$ref: "#/components/schemas/Key"}, {$ref: "#/components/schemas/Value"}]
            required: [version]
            properties: {version: {$ref: "#/components/schemas/Revision"}}
        prefixes: {type: array, items: {$ref: "#/components/schemas/Key"}}
        cursor: {$ref: "#/components/schemas/Cursor"}
        index: {$ref: "#/components/schemas/Revision"}
        age: {$ref: "#/components/schemas/Age"}
    Member:
      description: >
        A hash has `field` and `value`, a list `index` and `value`, a set `value`, a sorted set `value` and `score`,
        and a stream `id` and `fields`. A string or a document has one `value` with up to 256 KiB of its bytes.
        A Bloom filter has its properties as `field` and `value`.
      type: object
      additionalProperties: false
      properties:
        field: {type: string}
        field_base64: {type: string}
        value: {type: string}
        value_base64: {type: string}
        index: {type: integer}
        score: {type: string}
        id: {type: string}
        fields: {type: array, items: {$ref: "#/components/schemas/Member"}}
    MemberPage:
      type: object
      required: [type, kind, version, ttl, length, data, cursor]
      properties:
        type: {const: members}
        kind: {$ref: "#/components/schemas/Kind"}
        version: {description: "For `If-Match`, in quotes. The page is never older.", $ref: "#/components/schemas/Revision"}
        ttl: {description: The remaining seconds., type: [number, "null"]}
        length: {description: "The number of members, or the bytes of a string or a document.", type: integer}
        data: {type: array, items: {$ref: "#/components/schemas/Member"}}
        cursor: {$ref: "#/components/schemas/Cursor"}
    NamespacePage:
      type: object
      required: [type, data, cursor]
      properties:
        type: {const: namespaces}
        data: {type: array, items: {$ref: "#/components/schemas/Name"}}
        cursor: {$ref: "#/components/schemas/Cursor"}
        age: {$ref: "#/components/schemas/Age"}
    Version:
      allOf: [{$ref: "#/components/schemas/Value"}]
      required: [revision, time, user, command]
      properties:
        revision: {$ref: "#/components/schemas/Revision"}
        time: {type: [string, "null"]}
        user: {$ref: "#/components/schemas/Name"}
        command: {$ref: "#/components/schemas/Name"}
        absent: {const: true}
        ttl: {type: number}
    History:
      type: object
      required: [type, data, cursor, revision]
      properties:
        type: {const: history}
        data: {type: array, items: {$ref: "#/components/schemas/Version"}}
        cursor: {$ref: "#/components/schemas/Cursor"}
        revision: {$ref: "#/components/schemas/Revision"}
    Diff:
      type: object
      required: [type, data, cursor, revision]
      properties:
        type: {const: diff}
        data:
          type: array
          items:
            allOf: [{$ref: "#/components/schemas/Key"}]
            required: [from, to]
            properties: {from: {$ref: "#/components/schemas/Version"}, to: {$ref: "#/components/schemas/Version"}}
        cursor: {$ref: "#/components/schemas/Cursor"}
        revision: {$ref: "#/components/schemas/Revision"}
    Event:
      allOf: [{$ref: "#/components/schemas/Value"}]
      required: [type, index]
      properties:
        type: {const: event}
        index: {$ref: "#/components/schemas/Revision"}
        key: {type: string}
        key_base64: {type: string}
        deleted: {const: true}
        expired: {const: true}
        cleared: {description: The namespace was emptied., const: true}
        more: {description: Further events have the same index., const: true}
    Error:
      type: object
      required: [type, data, error]
      properties:
        type: {type: string}
        data: {const: false}
        error:
          type: object
          required: [code, message, outcome]
          properties:
            code: {type: string}
            message: {type: string}
            outcome: {enum: [not_executed, unknown]}
            version: {$ref: "#/components/schemas/Revision"}
