// Runs five tasks and prints how they end, with nothing but the HTTP API, C++23, libcurl 7.84 and JsonCpp.
//
//   g++ -std=c++23 -o five-tasks five_tasks.cpp -I/usr/include/jsoncpp -lcurl -ljsoncpp && ./five-tasks [URL of a master]
#include <curl/curl.h>
#include <json/json.h>
#include <pwd.h>
#include <unistd.h>

#include <algorithm>
#include <cstdlib>
#include <functional>
#include <print>
#include <set>
#include <sstream>
#include <string>

using Json::Value;

[[noreturn]] void fail(const std::string& why) {
  std::println(stderr, "five-tasks: {}", why);
  std::exit(1);
}

class FiveTasks {
 public:
  explicit FiveTasks(const std::string& master) : url(master + "/api/v1/scheduler") {}

  bool run() {
    Value call;
    const passwd* user = getpwuid(getuid());
    call["subscribe"]["framework_info"]["name"] = "five-tasks-cpp";
    call["subscribe"]["framework_info"]["user"] = user ? user->pw_name : "nobody";
    send("SUBSCRIBE", call);  // returns when the stream ends, which TEARDOWN causes
    if (ended.size() < kTasks) fail("the event stream ended");
    return succeeded;
  }

 private:
  static constexpr size_t kTasks = 5;
  static constexpr double kCpus = 0.1, kMem = 32;

  void handle(const Value& event) {
    if (event["type"] == "ERROR") fail(event["error"]["message"].asString());
    if (event["type"] == "SUBSCRIBED") frameworkId = event["subscribed"]["framework_id"];
    if (event["type"] == "UPDATE") updated(event["update"]["status"]);
    for (const Value& offer : event["offers"]["offers"]) offered(offer);
  }

  void offered(const Value& offer) {
    Value call;
    call["accept"]["offer_ids"].append(offer["id"]);
    for (int room = std::min(amount(offer, "cpus") / kCpus, amount(offer, "mem") / kMem); room > 0 && launched < kTasks; room--) {
      Value operation;
      operation["type"] = "LAUNCH";
      Value& task = operation["launch"]["task_infos"][0];
      task["name"] = "hello";
      task["task_id"]["value"] = "task-" + std::to_string(++launched);
      task["agent_id"] = offer["agent_id"];
      task["command"]["value"] = "echo hello";
      task["resources"].append(scalar("cpus", kCpus));
      task["resources"].append(scalar("mem", kMem));
      call["accept"]["operations"].append(operation);
    }
    send("ACCEPT", call);
  }

  void updated(const Value& status) {
    const std::string task = status["task_id"]["value"].asString(), state = status["state"].asString();
    if (state != "TASK_STAGING" && state != "TASK_STARTING" && state != "TASK_RUNNING" && ended.insert(task).second) {
      std::println("{} {} {}", task, state, status["message"].asString());
      succeeded &= state == "TASK_FINISHED";
    }
    if (status.isMember("uuid")) {
      Value call;
      for (const char* field : {"task_id", "agent_id", "uuid"}) call["acknowledge"][field] = status[field];
      send("ACKNOWLEDGE", call);
    }
    if (ended.size() == kTasks) send("TEARDOWN", {});
  }

  static Value scalar(const char* name, double amount) {
    Value r;
    r["name"] = name;
    r["type"] = "SCALAR";
    r["scalar"]["value"] = amount;
    return r;
  }

  static double amount(const Value& offer, const char* name) {
    for (const Value& r : offer["resources"]) {
      if (r["name"] == name) return r["scalar"]["value"].asDouble();
    }
    return 0;
  }

  // Handles and removes the events that are complete. Each is its length in bytes, a line break, and JSON.
  void consume(std::string& buffer) {
    for (size_t line; ended.size() < kTasks && (line = buffer.find('\n')) != std::string::npos;) {
      const size_t size = std::stoul(buffer);
      if (buffer.size() < line + 1 + size) return;
      Value event;
      std::istringstream(buffer.substr(line + 1, size)) >> event;
      buffer.erase(0, line + 1 + size);
      handle(event);
    }
  }

  void send(const std::string& type, Value call) {
    call["type"] = type;
    if (frameworkId) call["framework_id"] = frameworkId;
    CURL* curl = curl_easy_init();
    std::string answer;
    std::function<void(const std::string&)> receive = [&](const std::string& data) {
      answer += data;
      if (curl_header* id; curl_easy_header(curl, "Mesos-Stream-Id", 0, CURLH_HEADER, -1, &id) == CURLHE_OK) {
        stream = id->value;
        consume(answer);
      }
    };
    curl_slist* headers = curl_slist_append(nullptr, "Content-Type: application/json");
    curl_slist_append(headers, "Accept: application/json");
    if (!stream.empty()) curl_slist_append(headers, ("Mesos-Stream-Id: " + stream).c_str());
    curl_easy_setopt(curl, CURLOPT_URL, url.c_str());
    curl_easy_setopt(curl, CURLOPT_FOLLOWLOCATION, 1L);  // to the leader
    curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers);
    curl_easy_setopt(curl, CURLOPT_COPYPOSTFIELDS, call.toStyledString().c_str());
    curl_easy_setopt(curl, CURLOPT_WRITEDATA, &receive);
    curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, +[](char* data, size_t, size_t size, void* to) {
      (*static_cast<decltype(receive)*>(to))({data, size});
      return size;
    });
    const CURLcode result = curl_easy_perform(curl);
    long status = 0;
    curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
    curl_easy_cleanup(curl);
    curl_slist_free_all(headers);
    if (status / 100 != 2) fail(type + ": " + (result ? curl_easy_strerror(result) : std::to_string(status) + " " + answer));
  }

  std::string url, stream;
  Value frameworkId;
  size_t launched = 0;
  std::set<std::string> ended;  // a set, because an update can come twice
  bool succeeded = true;
};

int main(int argc, char** argv) { return FiveTasks(argc > 1 ? argv[1] : "http://127.0.0.1:5050").run() ? 0 : 1; }
