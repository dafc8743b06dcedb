# Calls the API of sdk_support.py with the Ruby SDK.
require "pets_sdk"

def equal(actual, expected)
  raise "expected #{expected.inspect}, found #{actual.inspect}" unless actual == expected
end

def raises(type)
  yield
rescue type => error
  error
else
  raise "expected #{type}"
end

Models = PetsSdk::Models
settings = JSON.parse(ENV["SETTINGS"].dup.force_encoding("UTF-8"))
awkward = settings["awkward"]
key = { access_key_id: settings["id"], secret_access_key: settings["secret"], region: settings["region"], session_token: settings["session"] }
credentials = { "X-Tenant" => "acme", "sig" => "a&b" }
client = PetsSdk::Client.new(api_key: settings["key"], token: -> { "letmein" }, aws: PetsSdk::AwsCredentials.new(**key), credentials: credentials)

every_field = Models::Awkward.new(**Models::Awkward.instance_methods(false).grep_v(/=/).to_h { |name| [name, "x"] })
equal every_field.to_h.slice(awkward, "class", "名前").size, 3
pet = Models::Pet.new(id: 7, name: awkward, toys: [{ label: "ball" }], friends: { "max" => Models::Pet.new(name: "Max") }, awkward: every_field)
added = client.add_pet(body: pet).data
equal [added, added.toys[0].label, added.friends["max"].name], [pet, "ball", "Max"]
equal client.get_pet(id: "a b", tag: ["é&", true]).data.path, "/pets/a%20b?tag=%C3%A9%26&tag=true"
updated = client.update_pet(id: 1, body: { name: "Rex" }).data
equal [updated.method_, updated.headers["authorization"], updated.body], ["PATCH", "Bearer letmein", '{"name":"Rex"}']
equal client.feed_pet(id: 1).data.body, ""
equal client.get_tenant.status, 200
equal client.ping.data.headers.slice("x-api-key", "authorization"), {}

photo = (0..255).to_a.pack("C*")
equal client.put_photo(body: photo).body, photo
file = client.file_post(key: "a b/é", body: "text", extra_query: { "a-b" => "* +", a: %w[2 1] }).data
equal [file.path.split("?").first, file.body], ["/files/a%20b/%C3%A9", "text"]

equal raises(PetsSdk::NotFoundError) { client.get_pet(id: 1, x_status: 404) }.data.path, "/pets/1"
equal raises(PetsSdk::ApiError) { client.get_pet(id: 1, x_status: 302) }.status, 302
raises(ArgumentError) { client.file_get(key: "../pets/1") }
raises(ArgumentError) { Models::Pet.new(colour: "red") }
wrong = PetsSdk::Client.new(token: "wrong", aws: PetsSdk::AwsCredentials.new(**key.merge(secret_access_key: "wrong")))
equal raises(PetsSdk::ForbiddenError) { wrong.get_pet(id: 1) }.message, "HTTP 403: Forbidden"
raises(PetsSdk::UnauthorizedError) { wrong.feed_pet(id: 1) }
raises(PetsSdk::ForbiddenError) { wrong.put_photo(body: photo) }
