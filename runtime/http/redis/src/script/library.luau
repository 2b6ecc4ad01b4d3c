-- What scripts can reach, and how one is run. Nothing here leads to the machine, and nothing outlives a run.
local host = ...
local execute

-- A match takes the product of both lengths, and cannot be interrupted within one step.
for _, name in { "find", "match", "gmatch", "gsub" } do
	local unchecked = string[name]
	string[name] = function(text, pattern, ...)
		if #tostring(text) * #tostring(pattern) > 2 ^ 28 then
			error("the text and the pattern are too long for a match", 2)
		end
		return unchecked(text, pattern, ...)
	end
end

local function only(library, names)
	local kept = {}
	for name in string.gmatch(names, "%S+") do
		kept[name] = library[name]
	end
	return kept
end

local function signed(operation)
	return function(...)
		local bits = operation(...)
		return if bits >= 2 ^ 31 then bits - 2 ^ 32 else bits
	end
end

local function shift(operation)
	return signed(function(bits, by)
		return operation(bits, by % 32)
	end)
end

local globals = only(
	_G,
	"assert error getmetatable ipairs next pairs pcall rawequal rawget rawset select setmetatable tonumber tostring type unpack xpcall"
)
globals.math = math
globals.string = only(string, "byte char find format gmatch gsub len lower match rep reverse sub upper")
globals.table = only(table, "concat getn insert maxn remove unpack")
-- Without a function, a sort cannot be interrupted.
globals.table.sort = function(list, less)
	table.sort(list, less or function(a, b)
		return a < b
	end)
end
globals.cjson = { encode = host.encode, decode = host.decode, null = host.null }
globals.bit = {
	tobit = signed(bit32.bor),
	band = signed(bit32.band),
	bor = signed(bit32.bor),
	bxor = signed(bit32.bxor),
	bnot = signed(bit32.bnot),
	lshift = shift(bit32.lshift),
	rshift = shift(bit32.rshift),
	arshift = shift(bit32.arshift),
}
globals.redis = {
	call = function(...)
		local reply = execute(...)
		if type(reply) == "table" and reply.err then
			error(reply)
		end
		return reply
	end,
	pcall = function(...)
		return execute(...)
	end,
	error_reply = function(text)
		return { err = text }
	end,
	status_reply = function(text)
		return { ok = text }
	end,
	-- Only the effects of a script are replicated.
	replicate_commands = function()
		return true
	end,
	sha1hex = host.sha1,
	log = host.log,
	LOG_DEBUG = 0,
	LOG_VERBOSE = 1,
	LOG_NOTICE = 2,
	LOG_WARNING = 3,
}
for _, value in globals do
	if type(value) == "table" then
		table.freeze(value)
	end
end
setmetatable(globals, {
	__index = function(_, name)
		error(`Script attempted to access nonexistent global variable '{name}'`, 2)
	end,
})

-- The methods of a string are those of the library.
local methods = getmetatable("")
methods.__index = globals.string
table.freeze(methods)

local scope = {
	__index = globals,
	__newindex = function()
		error("Attempt to modify a readonly table", 2)
	end,
}

return function(script, call, keys, arguments, seed)
	execute = call
	math.randomseed(seed)
	return pcall(setfenv(script, setmetatable({ KEYS = keys, ARGV = arguments }, scope)))
end
