# Runs a bulk call of Sidekiq on a queue and on the scheduled jobs, and prints a count for each:
# backlog.rb push_bulk|each|clear COUNT
require "sidekiq/api"

Redis.silence_deprecations = true
Sidekiq.redis = { url: ENV.fetch("REDIS_URL"), timeout: 120 }
jobs = { "class" => "Note", "args" => Array.new(ARGV[1].to_i) { |number| [number] } }
sets = [Sidekiq::Queue.new, Sidekiq::ScheduledSet.new]

case ARGV[0]
when "push_bulk"
  p([jobs, jobs.merge("at" => Time.now.to_f + 3600)].map { |items| Sidekiq::Client.push_bulk(items).uniq.size })
when "each"
  p(sets.map { |set| set.map(&:args).uniq.size })
when "clear"
  p(sets.each(&:clear).map(&:size))
end
