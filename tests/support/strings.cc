// Optimised instantiations of the string templates for test programs, which are otherwise compiled
// without optimisation. The linker keeps the first copy of each template function, and
// VxsTargets.cmake links this file first. Without it, even product code would call the tests'
// unoptimised copies, which would take up much of the run time.
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <vector>

using std::string;
using std::string_view;

template class std::basic_string<char>;
template class std::basic_string_view<char>;
template class std::vector<string>;
template class std::map<string, string>;
template class std::set<string>;
template struct std::less<string>;

template string::basic_string(const char*, const std::allocator<char>&);
template string::basic_string(const string_view&, const std::allocator<char>&);
template string std::operator+(const string&, const string&);
template string std::operator+(const string&, const char*);
template string std::operator+(const char*, const string&);
template string std::operator+(string&&, const string&);
template string std::operator+(string&&, const char*);
template string std::operator+(string&&, string&&);
template bool std::operator==(const string&, const char*);
template std::strong_ordering std::operator<=>(const string&, const string&) noexcept;
