-- Xenstore dissector for Wireshark and tshark. It decodes the traces that vxenstored writes after
-- `xenstore-control logfile FILE.pcapng`. See docs/how-to/packet-trace.md for usage and filters.
-- Messages are untrusted: a guest can send arbitrary bytes.

local types = {
  [0] = "CONTROL", "DIRECTORY", "READ", "GET_PERMS", "WATCH", "UNWATCH", "TRANSACTION_START",
  "TRANSACTION_END", "INTRODUCE", "RELEASE", "GET_DOMAIN_PATH", "WRITE", "MKDIR", "RM", "SET_PERMS",
  "WATCH_EVENT", "ERROR", "IS_DOMAIN_INTRODUCED", "RESUME", "SET_TARGET", "RESTRICT", "RESET_WATCHES",
  "DIRECTORY_PART", "GET_FEATURE", "SET_FEATURE", "GET_QUOTA", "SET_QUOTA",
}
local function set(names)
  local result = {}
  for name in names:gmatch("%S+") do result[name] = true end
  return result
end
local has_path = set("DIRECTORY DIRECTORY_PART READ GET_PERMS WATCH UNWATCH WRITE MKDIR RM SET_PERMS")
local has_token = set("WATCH UNWATCH WATCH_EVENT")
local changes_node = set("WRITE MKDIR RM SET_PERMS")

local xenstore = Proto("xenstore", "Xenstore")
local fields = {
  client = ProtoField.string("xenstore.client", "Client"),
  domid = ProtoField.uint16("xenstore.domid", "Client domain ID"),
  kind = ProtoField.string("xenstore.kind", "Kind", base.ASCII, "request, reply or event"),
  type = ProtoField.string("xenstore.type", "Type", base.ASCII, "Message type; for an error reply, the type of the request"),
  req_id = ProtoField.uint32("xenstore.req_id", "Request ID"),
  tx_id = ProtoField.uint32("xenstore.tx_id", "Transaction ID"),
  path = ProtoField.string("xenstore.path", "Path", base.ASCII, "Absolute path; for a reply, the path of the request"),
  token = ProtoField.string("xenstore.token", "Watch token"),
  value = ProtoField.string("xenstore.value", "Value", base.ASCII, "Remainder of the payload"),
  error = ProtoField.string("xenstore.error", "Error"),
  reply_in = ProtoField.framenum("xenstore.reply_in", "Reply in frame", base.NONE, frametype.RESPONSE),
  request_in = ProtoField.framenum("xenstore.request_in", "Request in frame", base.NONE, frametype.REQUEST),
  time = ProtoField.double("xenstore.time", "Time since request (seconds)"),
  transaction = ProtoField.framenum("xenstore.transaction", "Transaction started in frame"),
  transaction_time = ProtoField.double("xenstore.transaction_time", "Time since transaction start (seconds)"),
}
xenstore.fields = fields
local field_order = {"client", "domid", "kind", "type", "req_id", "tx_id", "path", "token", "value", "error",
  "reply_in", "request_in", "time", "transaction", "transaction_time"}

-- Replaces NULs with spaces and escapes other unprintable bytes, so that a client cannot send
-- control sequences to the user's terminal.
local function printable(bytes)
  return (bytes:gsub("%z", " "):gsub("[^\32-\126]", function(byte)
    return ("\\x%02x"):format(byte:byte())
  end))
end

-- Parses a packet, which consists of the client name, a NUL and the raw Xenstore message. Returns
-- two tables keyed by field name: the values, and their {offset, length} in the packet. Returns
-- nothing if the packet is too short.
local function parse(tvb, from_client)
  local bytes = tvb:raw()
  local header = bytes:find("\0", 1, true)
  if not header or #bytes < header + 16 then return end
  local client = bytes:sub(1, header - 1)
  local message = {
    client = printable(client),
    domid = tonumber(client:match("^dom(%d%d?%d?%d?%d?) ")) or 0,
    kind = from_client and "request" or "reply",
    type = types[tvb(header, 4):le_uint()] or "UNKNOWN",
    req_id = tvb(header + 4, 4):le_uint(),
    tx_id = tvb(header + 8, 4):le_uint(),
  }
  local ranges = {client = {0, header - 1}, type = {header, 4}, req_id = {header + 4, 4}, tx_id = {header + 8, 4}}
  if not from_client and message.type == "WATCH_EVENT" then message.kind = "event" end
  local pos = header + 17
  -- Reads the next NUL-terminated string into field `name`, or the whole remainder if `rest` is set.
  local function read_field(name, rest)
    local stop = not rest and bytes:find("\0", pos, true) or #bytes + 1
    local last = stop - 1
    while rest and last >= pos and bytes:byte(last) == 0 do last = last - 1 end
    local text = bytes:sub(pos, last)
    if #text > 0 then ranges[name] = {pos - 1, #text} end
    message[name] = printable(text)
    pos = stop + 1
  end
  if message.kind == "event" or from_client and has_path[message.type] then
    read_field("path")
    if not message.path:find("^[/@]") then
      message.path = ("/local/domain/%d/%s"):format(message.domid, message.path)
    end
  end
  if message.kind ~= "reply" and has_token[message.type] then read_field("token") end
  if message.type == "ERROR" and message.kind == "reply" then
    read_field("error")
  elseif pos <= #bytes then
    read_field("value", true)
  end
  return message, ranges
end

-- State accumulated from earlier frames. `number` is always a frame number.
local clients   -- client name -> pending requests, transactions and watches
local requests  -- frame number -> the request in that frame, or the one that caused the frame
local changes   -- path -> the latest request that modified it
function xenstore.init() clients, requests, changes = {}, {}, {} end

local function record_change(request)
  request.previous = changes[request.path]
  changes[request.path] = request
end
local function undo_change(request)
  if changes[request.path] == request then changes[request.path] = request.previous end
end
-- Calls `callback` for each change that takes effect with `request`: the request itself outside a
-- transaction, or all changes of the transaction that it commits.
local function for_each_change(request, callback)
  if request.commits then
    for _, change in ipairs(request.transaction.changes) do callback(change) end
  elseif changes_node[request.type] and not request.transaction then
    callback(request)
  end
end

local function track_request(client, message)
  local request = {number = message.number, seconds = message.seconds, type = message.type,
    path = message.path, req_id = message.req_id, tx_id = message.tx_id}
  client.pending[#client.pending + 1] = request
  if request.type == "TRANSACTION_START" then
    request.transaction = {number = request.number, seconds = request.seconds, changes = {}}
  elseif request.tx_id ~= 0 then
    -- An unknown transaction was started before the trace.
    local transaction = client.transactions[request.tx_id] or
      {number = request.number, seconds = request.seconds, changes = {}}
    client.transactions[request.tx_id] = transaction
    request.transaction = transaction
    request.commits = request.type == "TRANSACTION_END" and message.value == "T"
    if changes_node[request.type] then table.insert(transaction.changes, request) end
  end
  if request.type == "WATCH" then client.watches[message.token] = request end
  for_each_change(request, record_change)
  return request
end

-- Replies arrive in request order. Requests that were pending when the client reconnected never get
-- a reply, and are skipped.
local function track_reply(client, reply)
  for i = client.first_pending, #client.pending do
    local request = client.pending[i]
    if request.req_id == reply.req_id and (reply.error or request.type == reply.type) then
      client.first_pending = i + 1
      request.reply = reply.number
      if reply.error then
        for_each_change(request, undo_change)
      elseif request.type == "TRANSACTION_START" then
        client.transactions[tonumber(reply.value) or 0] = request.transaction
      end
      if request.type == "TRANSACTION_END" then client.transactions[request.tx_id] = nil end
      return request
    end
  end
end

-- Returns the request that caused an event. The first event of a watch is caused by the WATCH
-- request. Later events are caused by a change to the node or by the removal of an ancestor.
local function track_event(client, event)
  local watch = client.watches[event.token]
  if watch and not watch.has_fired then
    watch.has_fired = true
    return watch
  end
  local cause = changes[event.path]
  local ancestor = event.path:match("^(.+)/")
  while ancestor do
    local removed = changes[ancestor]
    if removed and removed.type == "RM" and (not cause or removed.number > cause.number) then cause = removed end
    ancestor = ancestor:match("^(.+)/")
  end
  return cause
end

local trackers = {request = track_request, reply = track_reply, event = track_event}

local function seconds_between(from, to) return math.floor((to - from) * 1e6 + 0.5) / 1e6 end

-- Adds the fields that link `message` to related frames.
local function add_links(message, request)
  if not request then return end
  if message.kind == "request" then
    message.reply_in = request.reply
  else
    message.request_in = request.number
    message.time = seconds_between(request.seconds, message.seconds)
  end
  if message.kind == "event" then return end
  message.type, message.path = request.type, request.path
  if request.transaction then
    message.transaction = request.transaction.number
    message.transaction_time = seconds_between(request.transaction.seconds, message.seconds)
  end
end

function xenstore.dissector(tvb, pinfo, tree)
  local message, ranges = parse(tvb, pinfo.p2p_dir == P2P_DIR_RECV)
  if not message then return 0 end
  message.number, message.seconds = pinfo.number, pinfo.abs_ts
  if not pinfo.visited then
    local client = clients[message.client] or {pending = {}, first_pending = 1, transactions = {}, watches = {}}
    clients[message.client] = client
    requests[message.number] = trackers[message.kind](client, message)
  end
  add_links(message, requests[message.number])

  local is_request = message.kind == "request"
  pinfo.cols.protocol = "Xenstore"
  pinfo.cols.src = is_request and message.client or "xenstored"
  pinfo.cols.dst = is_request and "xenstored" or message.client
  local info = message.type
  for _, name in ipairs({"path", "token", "value", "error"}) do
    if message[name] then info = info .. " " .. message[name] end
  end
  pinfo.cols.info = info
  local subtree = tree:add(xenstore, tvb())
  for _, name in ipairs(field_order) do
    local value, range = message[name], ranges[name]
    if value and range then
      subtree:add(fields[name], tvb(range[1], range[2]), value)
    elseif value then
      subtree:add(fields[name], value):set_generated()
    end
  end
  return tvb:len()
end

-- Traces use LINKTYPE_USER12, because Xenstore has no registered link type.
DissectorTable.get("wtap_encap"):add(wtap.USER12, xenstore)
