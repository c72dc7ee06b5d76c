// Optimised strings for programs whose own code is not. Of all copies of a template's function the
// linker keeps the first, and this file comes first (VxsTargets.cmake). Without it even the product
// calls the copies of the tests, and much of a test's time goes into them.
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
